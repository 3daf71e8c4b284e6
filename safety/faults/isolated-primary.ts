/** A partition that leaves a primary with some of its holders, but without its replicas. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../../test/support/server.ts'
import type { Slots } from '../history/events.ts'
import { now } from '../history/journal.ts'
import type { FaultContext } from './fault.ts'

export const ISOLATED_PRIMARY_FAULT_NAME = 'primary isolated with some workers, then replaced'

/** These workers stay with the replicas, and compete for the locks of the others. */
const WORKERS_WITH_REPLICAS = 1

interface Failover {
  /** The primary's hash slots, in a cluster. */
  readonly slots?: Slots
  /** Promotes a replica, if the old primary would not notice that. */
  readonly promote?: () => Promise<void>
  /** Resolves once the old primary is a replica of the new one. */
  readonly demote: () => Promise<void>
}

/**
 * Lets a primary accept writes that its replicas miss, and then replaces it. The new primary grants nothing until the old
 * one has rejoined or is written off. So the old one rejoins at once, and its workers stay cut off for another lease: a
 * renewal on the new primary would tell them of their loss.
 */
export async function isolateAndReplace(
  { topology, workers, random, watchdogMs, record }: FaultContext,
  primary: RedisServer,
  { slots, promote, demote }: Failover,
): Promise<void> {
  const networks = random.shuffled(workers.map(({ network }) => network)).slice(WORKERS_WITH_REPLICAS)
  const cutWorkersOff = (isCutOff: (port: number) => boolean): void => {
    const indexes = topology.targets.flatMap((port, index) => (isCutOff(port) ? [index] : []))
    for (const network of networks) {
      network.subset(indexes).holdRequests()
      network.subset(indexes).holdReplies()
    }
  }
  const isolatedAt = now()
  await primary.send('ACL', 'SETUSER', 'default', '-psync', '-sync')
  await primary.send('CLIENT', 'KILL', 'TYPE', 'replica')
  cutWorkersOff((port) => port !== primary.port)
  await sleep(watchdogMs / 2)
  const takeoverAt = now()
  await promote?.()
  cutWorkersOff((port) => port === primary.port)
  await Promise.all([demote(), sleep(watchdogMs)])
  record({ is: 'rolled-back', from: isolatedAt, why: 'split', takeoverAt, slots })
  await primary.send('ACL', 'SETUSER', 'default', '+psync', '+sync')
  await Promise.all(networks.map((network) => network.pass()))
}
