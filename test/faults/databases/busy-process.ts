/**
 * A process that uses a read lock and a semaphore from several callers at once, and then sends its parent a report.
 * Arguments: the library's entry file and the address.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type * as Library from '../../../src/index.ts'
import { RowStatements } from '../../../src/stores/sql/rows/statements.ts'

/** The times are those of the machine's monotonic clock, which all processes share. */
export interface Hold {
  readonly kind: 'read' | 'write' | 'permit'
  readonly from: number
  readonly to: number
  readonly outcome: string
}

export interface Report {
  readonly holds: readonly Hold[]
  /** The family of each exchange or patch that it has sent. Empty for another release. */
  readonly edited: readonly string[]
}

const CALLS = 40
const RUSHES = 10
const [entry = '', url = ''] = process.argv.slice(2)
const { connect } = (await import(entry)) as typeof Library
// No lease expires during the test, so a lost release stays in the row.
const holdfast = await connect(url, { commandTimeout: 30_000, lockWatchdogTimeout: 600_000, longWait: 0 })
const { read, write } = holdfast.readWriteLock('document')
const objects = { read, write, permit: holdfast.permitSemaphore('pool', { permits: 5 }) }
const holds: Hold[] = []
const edited: string[] = []
for (const method of ['exchange', 'patch']) {
  const original = Reflect.get(RowStatements.prototype, method) as (...args: unknown[]) => unknown
  Reflect.set(RowStatements.prototype, method, function (this: RowStatements, ...args: [{ family: string }]) {
    edited.push(args[0].family)
    return original.apply(this, args)
  })
}

async function hold(kind: Hold['kind']): Promise<void> {
  const lease = await objects[kind].acquire({ waitTime: 30_000, pollInterval: 50 })
  const from = Number(process.hrtime.bigint())
  await sleep(2)
  holds.push({ kind, from, to: Number(process.hrtime.bigint()), outcome: await lease.release() })
}

/** Resolves when all processes have come this far. */
async function meetOthers(): Promise<void> {
  process.send?.('waiting')
  await new Promise((resolve) => process.once('message', resolve))
}

/** All processes ask for permits at once, and keep them until all have an answer. Short holds would hide one too many. */
async function rush(): Promise<void> {
  await meetOthers()
  const leases = await Promise.all([objects.permit.tryAcquire(), objects.permit.tryAcquire()])
  const from = Number(process.hrtime.bigint())
  await meetOthers()
  const to = Number(process.hrtime.bigint())
  for (const lease of leases)
    if (lease !== null) holds.push({ kind: 'permit', from, to, outcome: await lease.release() })
}

await meetOthers()
await Promise.all(
  (['read', 'read', 'permit', 'permit'] as const).map(async (kind, caller) => {
    for (let i = 1; i <= CALLS; i++) await hold(caller === 0 && i % 15 === 0 ? 'write' : kind)
  }),
)
for (let i = 0; i < RUSHES; i++) await rush()
await holdfast.close()
process.send?.({ holds, edited } satisfies Report, () => process.disconnect?.())
