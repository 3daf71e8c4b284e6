import type { InfoFields, ProbeResult } from '../../../engine/facts.ts'
import { countReplicas } from '../../../engine/replicas.ts'
import { messageOf } from '../../../util/errors.ts'
import type { ClientAdapter } from '../clients/adapter.ts'
import { witnessOf } from '../replication/witnesses/successors.ts'

const SENTINEL_REASONS = {
  absent: 'the Sentinels refuse SENTINEL MASTER, REPLICAS or SENTINELS, or INFO has no run_id',
  silent: 'none of the configured Sentinels answers',
} as const
const CLUSTER_REASON = 'the cluster has a single shard, or refuses CLUSTER NODES'

/** Checks that the witness of the primary that serves `name` can be asked. Never rejects. */
export async function probeWitness(
  adapter: ClientAdapter,
  info: InfoFields,
  { name = '', timeoutMs }: { readonly name: string | undefined; readonly timeoutMs: number },
): Promise<ProbeResult<true> | undefined> {
  const witness = witnessOf(adapter, timeoutMs, () => undefined)
  if (witness === undefined) return undefined
  const { inSync, prompt } = countReplicas(info)
  try {
    const answer = await witness.ask({
      key: name,
      info,
      inSync,
      prompt,
      known: inSync,
      hasJustLostReplica: false,
    })
    if (typeof answer !== 'string') return { value: true }
    return { why: adapter.cluster ? CLUSTER_REASON : SENTINEL_REASONS[answer] }
  } catch (error) {
    return { why: messageOf(error) }
  } finally {
    witness.close?.()
  }
}
