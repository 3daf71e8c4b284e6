/** The replies that `record.program.ts` has recorded from real servers. */
import { readFileSync } from 'node:fs'
import { countReplicas, type ReplicaCounts } from '../../../../../../src/engine/replicas.ts'
import type { InfoFields } from '../../../../../../src/engine/facts.ts'
import { parseInfoFields } from '../../../../../../src/stores/redis/clients/replies.ts'
import {
  parseSentinelView,
  type SentinelView,
} from '../../../../../../src/stores/redis/replication/witnesses/sentinel-link.ts'

/** A primary's INFO, and the witness's replies at that moment. A Sentinel's replies are JSON with single quotes. */
export interface Scene {
  readonly info: string
  readonly replies: readonly string[]
}

/** In `cut`, a replica and the other voters fell silent together. */
export interface Recording {
  /** Two replicas, except in `lone`. */
  readonly address: Readonly<Record<'healthy' | 'silent' | 'dropped' | 'lone', Scene>>
  /** Two replicas, as one of three Sentinels sees them. In `replaced`, INFO is that of the old primary. */
  readonly sentinels: Readonly<Record<'healthy' | 'cut' | 'justKilled' | 'dead' | 'replaced', Scene>>
  /** Three shards with a replica each, except in `oneShard`. In `demoted`, a replica answers CLUSTER NODES. */
  readonly cluster: Readonly<
    Record<'healthy' | 'demoted' | 'justKilled' | 'dead' | 'cut' | 'oneShard', Scene>
  >
}

export const RECORDINGS = ['redis-7.0', 'redis-8.0', 'valkey-9'].map((server) => ({
  server,
  ...(JSON.parse(readFileSync(new URL(`${server}.json`, import.meta.url), 'utf8')) as Recording),
}))

/** Returns the primary's INFO in a scene, and the replicas that it lists. */
export function readingOf(scene: Scene): ReplicaCounts & { readonly info: InfoFields } {
  const info = parseInfoFields(scene.info)
  return { info, ...countReplicas(info) }
}

/** Returns what the Sentinel knows in a scene. */
export function viewOf({ replies }: Scene): SentinelView {
  return parseSentinelView(replies.map((reply): unknown => JSON.parse(reply.replaceAll("'", '"'))))
}
