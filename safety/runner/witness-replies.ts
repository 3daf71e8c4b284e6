/**
 * Reads what Sentinels and a cluster say about replicas. This repeats the least that the library's rule demands, and
 * shares no code with it, so that a broken rule cannot excuse itself.
 */
import type { Value } from '../../test/support/resp.ts'
import { WRITE_OFF_MS } from '../checks/causes.ts'
import type { Slots } from '../history/events.ts'
import { now } from '../history/journal.ts'

/** One server in a Sentinel's reply. */
export type SentinelFields = Readonly<Record<string, string | undefined>>

/** Parses the reply to `SENTINEL MASTER`. */
export function parseSentinelFields(reply: Value): SentinelFields {
  const items = Array.isArray(reply) ? reply.map(String) : []
  return Object.fromEntries(items.flatMap((item, i) => (i % 2 === 0 ? [[item, items[i + 1]]] : [])))
}

/** Parses the reply to `SENTINEL REPLICAS`. */
export function parseSentinelReplicas(reply: Value): SentinelFields[] {
  return Array.isArray(reply) ? reply.map(parseSentinelFields) : []
}

/** Whether a Sentinel vouches for the primary, and sees a replica that is silent, unlinked or follows another server. */
export function writesOffReplica(primary: SentinelFields, replicas: readonly SentinelFields[]): boolean {
  const isWrittenOff = (replica: SentinelFields): boolean => {
    const linkDownMs = Number(replica['master-link-down-time'])
    const wasNeverLinked = replica['master-link-status'] !== 'ok' && linkDownMs <= 0
    const silentMs = Math.max(Number(replica['last-ok-ping-reply']), linkDownMs)
    return wasNeverLinked || silentMs > WRITE_OFF_MS
  }
  const followedPorts = new Set(replicas.map((replica) => replica['master-port']))
  return primary['flags'] === 'master' && (replicas.some(isWrittenOff) || followedPorts.size > 1)
}

/** A primary's slots, and when another primary last answered it. */
export interface ClusterContact {
  readonly at: number
  readonly slots: Slots
}

/** Parses the reply to `CLUSTER NODES`. Returns undefined unless it comes from a primary with slots. */
export function parseClusterContact(reply: Value): ClusterContact | undefined {
  const primaries = String(reply)
    .split('\n')
    .map((line) => line.trim().split(' '))
    .map(([, , flags = '', , , pongAt, , , ...ranges]) => ({
      isMyself: flags.includes('myself'),
      pongAt: Number(pongAt),
      // A slot that is being migrated has a further entry in brackets.
      slots: ranges.filter((range) => /^\d/.test(range)).map(parseSlotRange),
    }))
    .filter(({ slots }) => slots.length > 0)
  const myself = primaries.find(({ isMyself }) => isMyself)
  const pongTimes = primaries.filter(({ isMyself }) => !isMyself).map(({ pongAt }) => pongAt)
  // The servers share this machine's wall clock.
  return myself && { at: Math.max(0, ...pongTimes) - Date.now() + now(), slots: myself.slots }
}

function parseSlotRange(range: string): Slots[number] {
  const [from = 0, to = from] = range.split('-').map(Number)
  return { from, to }
}
