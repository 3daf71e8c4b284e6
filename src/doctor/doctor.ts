import { randomBytes } from 'node:crypto'
import { EngineError, type Engine } from '../engine/engine.ts'
import type { StoreFacts, ZooKeeperFacts } from '../engine/facts.ts'
import type { ResolvedHoldfastOptions } from '../options/options.ts'
import { keepAliveDuring } from '../util/process-ref.ts'
import type { ResolvedDoctorOptions } from './doctor-options.ts'
import { findingFactory, serverLabel, type Finding } from './finding.ts'
import { checkClient } from './redis/check-client.ts'
import { checkDatabase } from './sql/check-database.ts'
import { toMemberFacts, checkMembers } from './check-members.ts'
import { checkSubscriber } from './redis/check-pubsub.ts'
import { checkPrimary } from './redis/check-primary.ts'
import { createReport, type DoctorReport } from './report.ts'
import { checkEnsemble } from './zookeeper/check-ensemble.ts'

/** The parts of a `Holdfast` that the doctor examines. */
export interface DoctorTarget {
  readonly engine: Engine
  /** Whether the application supplied the client, and may send its own commands on it. */
  readonly userSupplied: boolean
  readonly settings: ResolvedHoldfastOptions
  /** Applies `nameMapper` and `keyPrefix` to a name. @throws if the name is invalid */
  readonly nameOf: (name: string) => string
}

/** Collects facts from a `Holdfast` and from the members of a red lock, checks them, and builds the report. */
export async function runDoctor(
  target: DoctorTarget,
  members: readonly DoctorTarget[],
  options: ResolvedDoctorOptions,
): Promise<DoctorReport> {
  // Several instances may share an engine, so examine each engine only once. Different engines with the same
  // address are all examined, because their replies show whether two red lock members share a server.
  const instances = [...new Map([target, ...members].map((instance) => [instance.engine, instance])).values()]
  const probeTargets = instances.map((instance) => ({
    instance,
    nameOf: probeNameFactory(instance, options.name),
  }))
  const connectErrors = new Map<Engine, EngineError>()
  const engineFactPairs = probeTargets.map(async ({ instance, nameOf }) => {
    const request = {
      objects: options.objects,
      fencingTokens: instance.settings.fencingTokens,
      probeName: nameOf,
      timeoutMs: instance.settings.commandTimeout,
    }
    const facts = await instance.engine.collectFacts?.(request).catch((error: unknown) => {
      if (!(error instanceof EngineError)) throw error
      connectErrors.set(instance.engine, error)
      return undefined
    })
    return [instance.engine, facts] as const
  })
  // A store's connections and retry timers may all be unreferenced, so keep the event loop alive.
  const factsByEngine = new Map(await keepAliveDuring(Promise.all(engineFactPairs)))
  const findings = instances.flatMap((instance) => {
    const error = connectErrors.get(instance.engine)
    return error === undefined
      ? checkStore(instance, factsByEngine.get(instance.engine), options)
      : [unreachableFinding(error)]
  })
  const memberFindings =
    members.length === 0
      ? []
      : checkMembers(members.map(({ engine }) => toMemberFacts(factsByEngine.get(engine))))
  const addresses = [...factsByEngine.values()].flatMap(addressesOf)
  return createReport([...new Set(addresses)], [...findings, ...memberFindings])
}

/** Builds the report from ZooKeeper facts that were collected without a `Holdfast`. */
export function reportOnEnsemble(facts: ZooKeeperFacts): DoctorReport {
  return createReport([...new Set(addressesOf(facts))], checkEnsemble(facts.ensemble))
}

/** Builds the report for a store to which no connection could be opened. */
export function reportUnreachable(error: Error): DoctorReport {
  return createReport([], [unreachableFinding(error)])
}

function unreachableFinding({ message }: Error): Finding {
  return findingFactory('client')('error', 'unreachable', {
    what: `${message.replace(/\.$/, '')}.`,
    consequence: 'no lock can be acquired at this address, and the servers could not be checked.',
    remedy: 'make sure the server is running, and check the address, password and network.',
  })
}

function addressesOf(facts: StoreFacts | undefined): readonly string[] {
  if (facts === undefined) return []
  return serversOf(facts).map(({ address }) => serverLabel(address))
}

function serversOf(facts: StoreFacts): readonly { readonly address: string }[] {
  if ('ensemble' in facts) return facts.ensemble.servers
  return 'database' in facts ? [facts.database] : facts.primaries
}

function checkStore(
  { settings, userSupplied }: DoctorTarget,
  facts: StoreFacts | undefined,
  options: ResolvedDoctorOptions,
): readonly Finding[] {
  if (facts === undefined) return [MEMORY_STORE_FINDING]
  if ('ensemble' in facts) return checkEnsemble(facts.ensemble)
  const subscriberOff = settings.subscriber === 'off'
  if ('database' in facts) return checkDatabase(facts.database, { ...options, subscriberOff })
  const checkOptions = { ...options, replication: settings.replication }
  return [
    ...facts.primaries.flatMap((primary) => checkPrimary(facts, primary, checkOptions)),
    // If every server is down, a failed subscription is not worth reporting.
    ...(facts.primaries.some((primary) => !('down' in primary)) ? checkSubscriber(facts, subscriberOff) : []),
    ...(userSupplied ? checkClient(facts.client, facts.settings) : []),
  ]
}

const MEMORY_STORE_FINDING: Finding = findingFactory('memory')('note', 'memory-engine', {
  what: 'All locks are stored in the memory of this process.',
  consequence: 'other processes cannot see these locks, and there is no server to check.',
  remedy: 'to share locks between processes, connect to Redis, Valkey, a database or ZooKeeper.',
})

/**
 * Returns a function that generates random lock names. The doctor uses them to test permissions without
 * touching real locks.
 */
function probeNameFactory({ nameOf }: DoctorTarget, name: string): (index: number) => string {
  const suffix = randomBytes(8).toString('hex')
  const probeName = (index: number): string => nameOf(`${name}:${suffix}:${String(index)}`)
  // Reject an invalid name before any I/O.
  probeName(0)
  return probeName
}
