/**
 * Detects a sharding proxy by checking whether different keys reach different servers. INFO alone cannot show
 * this, because a proxy may forward INFO to one of its backends.
 */
import { newDelivery } from '../../../engine/delivery.ts'
import type { FactsRequest } from '../../../engine/facts.ts'
import { passThroughRun, type ClientAdapter } from '../clients/adapter.ts'
import { withReplyTimeout } from '../errors.ts'
import { serverIdentify } from '../scripts.ts'

/**
 * The number of names that are sampled to detect a proxy. With two equal shards, the chance that all sampled
 * names hash to the same one is 1 in 32,768.
 */
const SAMPLE_SIZE = 16

/**
 * Counts the servers behind a sharding proxy that does not enforce hash slots. Resolves to undefined if the
 * address is one server, enforces hash slots, or does not allow INFO in scripts.
 */
export async function countProxiedShards(
  adapter: ClientAdapter,
  { probeName, timeoutMs }: FactsRequest,
): Promise<number | undefined> {
  if (adapter.cluster) return undefined
  const serverOf = async (keys: readonly string[]): Promise<string> => {
    const call = { script: serverIdentify.script, keys, args: [] }
    return serverIdentify.decode(
      await withReplyTimeout(timeoutMs, adapter.run(call, passThroughRun(newDelivery()))),
    ).runId
  }
  const names = Array.from({ length: SAMPLE_SIZE }, (_, index) => probeName(index))
  try {
    // Make a single call before the parallel ones. If the server refuses the script, it then logs only one
    // refusal.
    await serverOf(names)
    return serverCountIfSeveral(new Set(await Promise.all(names.map((name) => serverOf([name])))))
  } catch {
    return undefined
  }
}

function serverCountIfSeveral({ size }: ReadonlySet<string>): number | undefined {
  return size > 1 ? size : undefined
}
