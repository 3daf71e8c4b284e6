/** Lua scripts and helpers for the adapter tests. */
import { createHash } from 'node:crypto'
import {
  type ClientAdapter,
  type Delivery,
  passThroughRun,
  type AdapterError,
  type RawReply,
  type Script,
} from '../../../../src/stores/redis/clients/adapter.ts'
import type { RedisServer } from '../../../support/server.ts'

export function script(source: string): Script {
  return { name: 'test', source, sha: createHash('sha1').update(source).digest('hex') }
}

export function delivery(): Delivery {
  return { abandoned: false, sends: 0, firstSentAtMs: 0, lastSentAtMs: 0, atMostOnce: false }
}

export const INCR = script("return redis.call('incr', KEYS[1])")
export const GET = script("return redis.call('get', KEYS[1])")
export const SET = script("return redis.call('set', KEYS[1], ARGV[1])")
export const HGET = script("return redis.call('hget', KEYS[1], 'field')")
export const ECHO = script('return {KEYS, ARGV}')

/** Runs a script and discards its delivery record. */
export function run(
  adapter: ClientAdapter,
  { source }: Script,
  keys: readonly string[] = ['key'],
  args: readonly string[] = [],
) {
  return adapter.run({ script: script(source), keys, args }, passThroughRun(delivery()))
}

/** Returns the adapter error with which a call rejects. Throws on any other outcome. */
export async function failure(result: Promise<RawReply>): Promise<AdapterError> {
  const settled = await result.then(
    (reply) => new Error(`resolved with ${JSON.stringify(reply)}`),
    (error: unknown) => error as AdapterError,
  )
  if (!('kind' in settled)) throw settled
  return settled
}

export type Counts = Readonly<Record<string, number>>

/** Returns the server's call count for each command since the last CONFIG RESETSTAT. */
export async function commandCounts(server: RedisServer): Promise<Counts> {
  const text = String(await server.send('INFO', 'commandstats'))
  const entries = [...text.matchAll(/^cmdstat_(\S+?):calls=(\d+),.*?(?:rejected_calls=(\d+))?/gm)]
  return Object.fromEntries(entries.map(([, name = '', calls]) => [name, Number(calls)] as const))
}
