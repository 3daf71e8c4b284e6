/** Matchers that identify the lock operation of a request seen by the proxy. */
import { withWaitlist } from '../../../src/stores/redis/handlers/waitlist.ts'
import type { ScriptDefinition } from '../../../src/stores/redis/script.ts'
import * as scripts from '../../../src/stores/redis/scripts.ts'
import type { Reply, Request } from '../../support/proxy.ts'
import type { RedisFixture } from './fixture.ts'

/** Returns the script of a waiter's later attempts. */
function joining<A, R>(script: ScriptDefinition<A, R>, family: 'lock' | 'mutex') {
  const attempt = { name: '', waiter: '', joins: { family, silenceMs: 0, answerMs: 0 } }
  return withWaitlist(script, attempt, { publish: '' })
}

const STEPS = {
  acquire: [
    scripts.fairAcquire,
    scripts.lockAcquire,
    scripts.mutexAcquire,
    scripts.permitsAcquire,
    scripts.readAcquire,
    scripts.writeAcquire,
    joining(scripts.lockAcquire, 'lock'),
    joining(scripts.mutexAcquire, 'mutex'),
    joining(scripts.writeAcquire, 'lock'),
  ],
  leave: [scripts.lockLeave, scripts.readLeave],
  abandon: [scripts.fairAbandon],
  release: [
    scripts.fairRelease,
    scripts.lockRelease,
    scripts.mutexRelease,
    scripts.permitsRelease,
    scripts.readRelease,
    scripts.writeRelease,
  ],
  renew: [scripts.lockRenew, scripts.mutexRenew, scripts.readRenew],
} as const

/** An operation of a lock or mutex. `leave` is a nested release, and `abandon` leaves a fair lock's queue. */
export type Step = keyof typeof STEPS

/** Matches a script call for `step`, optionally only on `key`. */
export function sends(step: Step, key?: string): (request: Request) => boolean {
  const known = new Set(STEPS[step].flatMap(({ script }) => [script.sha, script.source]))
  return (request) => {
    if (!request.name.startsWith('EVAL') || !known.has(request.argv[1] ?? '')) return false
    return key === undefined || keysOf(request).includes(key)
  }
}

/** Matches the reply to a script call for `step`. */
export function answers(step: Step, key?: string): (reply: Reply) => boolean {
  const sent = sends(step, key)
  return ({ request }) => request !== undefined && sent(request)
}

/** Returns the keys of a script call. */
export function keysOf({ argv }: Request): readonly string[] {
  return argv.slice(3, 3 + Number(argv[2]))
}

/** Loads all lock scripts into the server's cache, so that every step is a single EVALSHA. */
export async function loadScripts(fixture: RedisFixture): Promise<void> {
  for (const { script } of Object.values(STEPS).flat()) await fixture.command('SCRIPT', 'LOAD', script.source)
}
