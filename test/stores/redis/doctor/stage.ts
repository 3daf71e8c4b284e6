/** What tests of the doctor share: a Holdfast over a client of its own, and what was found. */
import { Holdfast, type DoctorReport, type Finding, type FindingCode, type HoldfastOptions } from 'holdfast'
import { open, type Settings, type Variant } from '../clients/variants.js'

/** A Holdfast over a client of its own. */
export interface Member extends AsyncDisposable {
  readonly holdfast: Holdfast
  readonly client: object
}

/** Connects. */
export async function member(
  variant: Variant,
  port: number,
  { client: settings = {}, ...options }: HoldfastOptions & { readonly client?: Settings } = {},
): Promise<Member> {
  const client = await open(variant, port, settings)
  return memberOver(client.raw as object, () => client.destroy(), options)
}

/** The same over a client that is there. */
export function memberOver(client: object, destroy: () => unknown, options: HoldfastOptions = {}): Member {
  const holdfast = new Holdfast(client, options)
  const dispose = async (): Promise<void> => {
    await holdfast.close({ drain: 0 })
    await destroy()
  }
  return { holdfast, client, [Symbol.asyncDispose]: dispose }
}

/** The codes that were found, each once, by the alphabet. */
export function codesIn({ findings }: Pick<DoctorReport, 'findings'>): readonly FindingCode[] {
  return [...new Set(findings.map(({ code }) => code))].sort()
}

/** The findings with a code. */
export function found({ findings }: Pick<DoctorReport, 'findings'>, code: FindingCode): readonly Finding[] {
  return findings.filter((finding) => finding.code === code)
}
