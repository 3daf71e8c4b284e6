import { randomBytes } from 'node:crypto'
import type { Engine } from '../engine/engine.js'
import type { StoreFacts, ZooKeeperFacts } from '../engine/facts.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'
import type { ResolvedDoctorOptions } from './doctor-options.js'
import { findingsOf, titleOf, type Finding } from './finding.js'
import { judgeClient } from './redis/check-client.js'
import { judgeDatabase } from './sql/check-database.js'
import { asMember, judgeMembers } from './check-members.js'
import { judgeSubscriber } from './redis/check-pubsub.js'
import { judgePrimary } from './redis/check-primary.js'
import { reportOf, type DoctorReport } from './report.js'
import { judgeEnsemble } from './zookeeper/check-ensemble.js'

/** The parts of a `Holdfast` that the doctor examines. */
export interface Patient {
  readonly engine: Engine
  /** Whether the application supplied the client, and may send its own commands on it. */
  readonly lent: boolean
  readonly settings: ResolvedHoldfastOptions
  /** Maps and prefixes a name. @throws if the name is invalid */
  readonly nameOf: (name: string) => string
}

/** Examines a Holdfast and the members of a red lock, each once, and judges what was found. */
export async function examineAll(
  patient: Patient,
  members: readonly Patient[],
  options: ResolvedDoctorOptions,
): Promise<DoctorReport> {
  // Deduplicate by engine: a server shared by several members must be queried through each to detect that.
  const all = [...new Map([patient, ...members].map((one) => [one.engine, one])).values()]
  const orders = all.map((one) => ({ one, nameOf: namer(one, options.name) }))
  const examined = await Promise.all(
    orders.map(async ({ one, nameOf }) => {
      const order = { objects: options.objects, probeName: nameOf, timeoutMs: one.settings.commandTimeout }
      return [one.engine, await one.engine.collectFacts?.(order)] as const
    }),
  )
  const byEngine = new Map(examined)
  const found = all.flatMap((one) => judge(one, byEngine.get(one.engine), options))
  const compared =
    members.length === 0 ? [] : judgeMembers(members.map(({ engine }) => asMember(byEngine.get(engine))))
  const addresses = [...byEngine.values()].flatMap(addressesOf)
  return reportOf([...new Set(addresses)], [...found, ...compared])
}

/** Builds the report for an ensemble that was examined without a `Holdfast`. */
export function reportOnEnsemble(examination: ZooKeeperFacts): DoctorReport {
  return reportOf([...new Set(addressesOf(examination))], judgeEnsemble(examination.ensemble))
}

/** Builds the report for a store to which no connection could be opened. */
export function reportUnreachable({ message }: Error): DoctorReport {
  const finding = findingsOf('client')('error', 'unreachable', {
    what: `${message.replace(/\.$/, '')}.`,
    consequence: 'no lock can be acquired with this address, and the servers were not examined.',
    remedy: 'check that the server is running, and the address, password and network.',
  })
  return reportOf([], [finding])
}

function addressesOf(examination: StoreFacts | undefined): readonly string[] {
  if (examination === undefined) return []
  return serversOf(examination).map(({ address }) => titleOf(address))
}

function serversOf(examination: StoreFacts): readonly { readonly address: string }[] {
  if ('ensemble' in examination) return examination.ensemble.servers
  return 'database' in examination ? [examination.database] : examination.primaries
}

function judge(
  { settings, lent }: Patient,
  examination: StoreFacts | undefined,
  options: ResolvedDoctorOptions,
): readonly Finding[] {
  if (examination === undefined) return [IN_MEMORY]
  if ('ensemble' in examination) return judgeEnsemble(examination.ensemble)
  const subscriberOff = settings.subscriber === 'off'
  if ('database' in examination) return judgeDatabase(examination.database, { ...options, subscriberOff })
  const standard = { ...options, replication: settings.replication }
  return [
    ...examination.primaries.flatMap((primary) => judgePrimary(examination, primary, standard)),
    // If every server is down, a failed subscription is not worth reporting.
    ...(examination.primaries.some((primary) => !('down' in primary))
      ? judgeSubscriber(examination, subscriberOff)
      : []),
    ...(lent ? judgeClient(examination.client, examination.settings) : []),
  ]
}

const IN_MEMORY: Finding = findingsOf('memory')('note', 'memory-engine', {
  what: 'The state of all locks is in the memory of this process.',
  consequence: 'there is no server to be examined, and no other process sees these locks.',
  remedy: 'nothing, if that is intended; otherwise connect to Redis, Valkey, a database or ZooKeeper.',
})

/** Generates unused names for probes. */
function namer({ nameOf }: Patient, name: string): (n: number) => string {
  const mark = randomBytes(8).toString('hex')
  const named = (n: number): string => nameOf(`${name}:${mark}:${String(n)}`)
  // Reject an invalid name before any I/O.
  named(0)
  return named
}
