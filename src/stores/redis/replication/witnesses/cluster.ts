/** The witness in a cluster: the other primaries, as `CLUSTER NODES` on this one reports them. */
import { listedReplicas } from '../../../../engine/replicas.ts'
import { AdapterError, type ClientAdapter } from '../../clients/adapter.ts'
import { withReplyTimeout } from '../../errors.ts'
import { peersToBlockElection, SILENCE_MARGIN_MS } from './witness.ts'
import type { Question, SilentServers, Testimony, Witness } from './witness.ts'

/** One line of `CLUSTER NODES`. Its times are on the clock of the node that replied. */
export interface ClusterNode {
  readonly id: string
  readonly address: string
  readonly isMyself: boolean
  /** Undefined unless the node is a replica. */
  readonly primaryId: string | undefined
  /** When the oldest unanswered ping was sent, or 0 if every ping was answered. */
  readonly pingAtMs: number
  readonly pongAtMs: number
  readonly hasSlots: boolean
}

/** Parses the reply to `CLUSTER NODES`, and leaves out the lines that describe no node. */
export function parseClusterNodes(reply: string): readonly ClusterNode[] {
  const lines = reply.matchAll(/^(\S+) ([^\s@]+)\S* (\S+) (\S+) (\d+) (\d+) \d+ \S+( \d)?/gm)
  return [...lines].map(([, id = '', address = '', flags = '', primaryId, pingAtMs, pongAtMs, slots]) => ({
    id,
    address,
    isMyself: flags.split(',').includes('myself'),
    primaryId: primaryId === '-' ? undefined : primaryId,
    pingAtMs: Number(pingAtMs),
    pongAtMs: Number(pongAtMs),
    hasSlots: slots !== undefined,
  }))
}

/**
 * Decides how many replicas could replace the primary that has listed `nodes`. `lostReplicaAtMs` is when a replica last
 * left the primary's own list, on the primary's clock.
 */
export function judgeCluster(
  nodes: readonly ClusterNode[],
  { inSync, known }: Pick<Question, 'inSync' | 'known'>,
  lostReplicaAtMs: number,
): Testimony | 'absent' {
  const myself = nodes.find(({ isMyself }) => isMyself)
  const voters = nodes.filter((node) => node.hasSlots && node !== myself)
  // A primary is no witness for itself. With one shard, the operator promotes a replica without a vote.
  if (myself === undefined || voters.length === 0) return 'absent'
  // The node has been demoted since it answered INFO, so its replicas now follow its successor.
  if (myself.primaryId !== undefined) return { known, promotable: known }
  const latestPongsFirst = voters.map(({ pongAtMs }) => pongAtMs).sort((left, right) => right - left)
  const contactAtMs = latestPongsFirst[Math.max(1, peersToBlockElection(voters.length)) - 1] ?? 0
  const replicas = nodes.filter(({ primaryId }) => primaryId === myself.id)
  const answering = replicas.filter(({ pingAtMs }) => pingAtMs === 0).length
  const doubtful = replicas.filter(
    ({ pingAtMs }) => pingAtMs > 0 && pingAtMs + SILENCE_MARGIN_MS > contactAtMs,
  ).length
  // A replica that answers but is not in sync is loading a snapshot, unless a cut has reset its link before the next ping.
  const isLoading = contactAtMs >= lostReplicaAtMs + SILENCE_MARGIN_MS
  return {
    known: replicas.length,
    promotable: doubtful + (isLoading ? Math.min(inSync, answering) : answering),
  }
}

/** Asks one primary of a cluster when it last heard from its replicas and from the other primaries. */
export class ClusterWitness implements Witness {
  silent: SilentServers | undefined
  readonly #adapter: ClientAdapter
  readonly #timeoutMs: number
  #lostReplicaAtMs = 0
  /** Set until a reply tells the primary's time. */
  #hasUndatedLoss = false

  constructor(adapter: ClientAdapter, timeoutMs: number) {
    this.#adapter = adapter
    this.#timeoutMs = timeoutMs
  }

  /** Rejects with {@link AdapterError} if the primary does not answer. */
  async ask(question: Question): Promise<Testimony | 'absent'> {
    this.#hasUndatedLoss ||= question.hasJustLostReplica
    const nodes = await this.#readNodes(question.key)
    const myself = nodes.find(({ isMyself }) => isMyself)
    const replicas = nodes.filter(({ primaryId }) => primaryId === myself?.id)
    const { online, syncing } = listedReplicas(question.info)
    // A replica that is missing when we first hear of it may have only just left. Its link proves nothing, because one
    // that the primary is still trying to open shows as `connected`.
    if (this.#hasUndatedLoss || replicas.length > Math.max(question.known, online + syncing.length))
      this.#lostReplicaAtMs = Math.max(...nodes.map(({ pongAtMs }) => pongAtMs))
    this.#hasUndatedLoss = false
    const silent = replicas.filter(({ pingAtMs }) => pingAtMs > 0)
    this.silent = { replicas: silent.map(({ address }) => address) }
    return judgeCluster(nodes, question, this.#lostReplicaAtMs)
  }

  async #readNodes(key: string): Promise<readonly ClusterNode[]> {
    try {
      const reply = this.#adapter.query(['CLUSTER', 'NODES'], key)
      return parseClusterNodes(String(await withReplyTimeout(this.#timeoutMs, reply, true)))
    } catch (error) {
      if (error instanceof AdapterError && error.kind === 'refused') return []
      throw error
    }
  }
}
