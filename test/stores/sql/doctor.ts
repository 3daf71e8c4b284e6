/** What tests of the doctor on databases share. */
import { Holdfast, type DoctorReport, type HoldfastOptions } from '../../../src/index.js'
import type { OpenPool } from '../../contract/sql-contracts.js'

/** What a pool is opened with, and what the doctor is asked. */
export interface DoctorRunOptions extends HoldfastOptions {
  /** Whether a lock is taken first, which makes the table. */
  readonly takeLockFirst?: boolean
}

/** Asks the doctor over a pool of its own. */
export async function runDoctor(
  openPool: OpenPool,
  url: string,
  { takeLockFirst = false, ...options }: DoctorRunOptions = {},
): Promise<DoctorReport> {
  const { pool, end } = openPool(url)
  const holdfast = new Holdfast(pool, options)
  try {
    if (takeLockFirst) await holdfast.lock('used').using(() => undefined)
    return await holdfast.doctor()
  } finally {
    await holdfast.close({ drain: 0 })
    await end()
  }
}

/** Code and severity of each finding, by the alphabet. */
export function findingCodes({ findings }: DoctorReport): readonly string[] {
  return findings.map(({ code, severity }) => `${code} (${severity})`).sort()
}

/** The same without notes. */
export function problemCodes(report: DoctorReport): readonly string[] {
  return findingCodes(report).filter((finding) => !finding.endsWith('(note)'))
}

/** What is said under a code. */
export function findingText({ findings }: DoctorReport, code: string): string {
  return findings
    .filter((finding) => finding.code === code)
    .map(({ what, remedy }) => `${what} ${remedy}`)
    .join('\n')
}

/** Nothing but this is found where all is well: the table, and that nobody takes over from the server. */
export const HEALTHY_FINDINGS = ['database-table (note)', 'no-replica (note)']
