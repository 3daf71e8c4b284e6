import { EngineError, type Delivery } from '../../../engine/engine.js'
import type { Handlers, MultiOperation, MultiReleaseReply } from '../../../engine/operations.js'
import { lockChannel, lockTombstone, reservationKey } from '../names.js'
import * as scripts from '../scripts.js'
import { EXEMPT, type ScriptRunner } from './script-runner.js'

type Result = MultiReleaseReply['results'][number]

const RESULTS: Readonly<Record<number, Result>> = {
  1: 'released',
  2: 'unannounced',
  0: 'gone',
  [-1]: 'taken',
}

/** The operations on several re-entrant locks as scripts. */
export const multiCommands: Handlers<MultiOperation, [ScriptRunner, Delivery], true> = {
  'multi.acquire': ({ names, owner, leaseMs, waitedMs = EXEMPT }, runner, delivery) => {
    const keys = [...keysOf(names, owner), ...names.map((name) => reservationKey('lock', name))]
    return runner
      .send(scripts.multiAcquire, { keys, owner, leaseMs, waitedMs }, delivery)
      .then((reply) => (reply.outcome === 'foreign' && !('index' in reply) ? neverForeign() : reply))
  },
  'multi.release': ({ names, owner, entombMs }, runner, delivery) => {
    const to = { publish: runner.publish, channels: names.map(lockChannel) }
    return runner
      .send(
        scripts.multiRelease,
        { keys: entombMs === 0 ? [...names, ...names] : keysOf(names, owner), owner, entombMs, ...to },
        delivery,
      )
      .then((reply) => ('results' in reply ? { results: reply.results.map(resultOf) } : neverForeign()))
  },
}

/** The locks, then their tombstones. */
function keysOf(names: readonly string[], owner: string): readonly string[] {
  return [...names, ...names.map((name) => lockTombstone(name, owner))]
}

function resultOf(result: number): Result {
  return RESULTS[result] ?? 'foreign'
}

/** The scripts look at each key's type by themselves, so they never fail for it. */
function neverForeign(): never {
  throw new EngineError('A script on several locks was answered with WRONGTYPE', {
    kind: 'refused',
    outcome: 'unknown',
  })
}
