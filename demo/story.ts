/** Shows three ways in which a plain `SET NX` lock fails, each followed by the same steps with Holdfast. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast, type Holdfast, type Lease } from '../src/index.ts'
import { printHeading, printVerdict } from './output.ts'
import type { StoreConfig } from './store.ts'

type Actor = 'A' | 'B' | 'C'

/**
 * A common interface for the plain `SET NX` lock and the Holdfast lock, so that the same steps can run on
 * both. Each method prints what it did.
 */
interface StoryLock {
  /** With `stalled`, the actor behaves like a paused process and does not renew the lock. */
  tryAcquire(actor: Actor, options?: { readonly stalled: boolean }): Promise<boolean>
  release(actor: Actor): Promise<void>
  /** Runs `work` while holding the lock. Resolves to false if the lock is busy. A plain lock has no leases. */
  tryUsing(actor: Actor, work: (lease?: Lease) => Promise<boolean>, within?: Lease): Promise<boolean>
}

interface Step {
  readonly title: string
  readonly description: string
  readonly success: string
  readonly failure: string
  /** Resolves to whether the lock behaved correctly. */
  run(lock: StoryLock, signal: AbortSignal): Promise<boolean>
}

const LOCK_NAME = 'story_lock'
const TTL_MS = 1_000
const DELAY_MS = 1_200

const STEPS: readonly Step[] = [
  {
    title: 'A late release',
    description: 'A stalls until its lock expires and B acquires it. Then A resumes and releases.',
    success: "A's release left B's lock alone",
    failure: "A deleted B's lock, so B and C both hold it",
    async run(lock, signal) {
      await lock.tryAcquire('A', { stalled: true })
      await pause('A', 'stalls', signal)
      await lock.tryAcquire('B')
      await lock.release('A')
      return !(await lock.tryAcquire('C'))
    },
  },
  {
    title: 'Work that outlasts the TTL',
    description: `The lock expires after ${TTL_MS} ms in case its holder crashes, but the work takes longer.`,
    success: 'the watchdog renewed the lock while A worked',
    failure: 'the lock expired, so A and B both hold it',
    async run(lock, signal) {
      await lock.tryAcquire('A')
      await pause('A', 'works', signal)
      return !(await lock.tryAcquire('B'))
    },
  },
  {
    title: 'A nested call',
    description: 'A function that holds the lock calls another function that needs the same lock.',
    success: 'the inner call re-entered the lock',
    failure: 'A is blocked by its own lock',
    run: (lock) => lock.tryUsing('A', (lease) => lock.tryUsing('A', () => Promise.resolve(true), lease)),
  },
]

/**
 * Runs each failure scenario with a plain `SET NX` lock and then with Holdfast. Returns whether Holdfast
 * passed all of them.
 */
export async function showStory({ url, options }: StoreConfig, signal: AbortSignal): Promise<boolean> {
  const redis = new Redis(url, { retryStrategy: () => null }).on('error', () => undefined)
  const key = `${options.keyPrefix ?? ''}${LOCK_NAME}`

  async function runStep(step: Step, title: string, lock: StoryLock): Promise<boolean> {
    console.log(title)
    const ok = await step.run(lock, signal).finally(() => redis.del(key))
    return printVerdict(ok, ok ? step.success : step.failure)
  }

  try {
    let allOk = true
    for (const [i, step] of STEPS.entries()) {
      printHeading(`${i + 1}  ${step.title}`, step.description)
      await runStep(step, '  with SET NX', plainLock(redis, key))
      const holdfast = createHoldfast(redis, { ...options, lockWatchdogTimeout: TTL_MS })
      const ok = await runStep(step, '\n  with Holdfast', holdfastLock(holdfast)).finally(() =>
        holdfast.close({ drain: 0 }),
      )
      allOk &&= ok
    }
    return allOk
  } finally {
    redis.disconnect()
  }
}

function plainLock(redis: Redis, key: string): StoryLock {
  return {
    async tryAcquire(actor) {
      const reply = await redis.set(key, actor, 'PX', TTL_MS, 'NX')
      printAction(actor, `SET ${LOCK_NAME} ${actor} PX ${TTL_MS} NX`, reply ?? 'nil')
      return reply === 'OK'
    },
    async release(actor) {
      printAction(actor, `DEL ${LOCK_NAME}`, String(await redis.del(key)))
    },
    async tryUsing(actor, work) {
      return (await this.tryAcquire(actor)) && work().finally(() => this.release(actor))
    },
  }
}

function holdfastLock(holdfast: Holdfast): StoryLock {
  const lock = holdfast.lock(LOCK_NAME)
  const leases = new Map<Actor, Lease | null>()
  return {
    async tryAcquire(actor, options) {
      // A lease with a fixed `leaseTime` is not renewed.
      const lease = await lock.tryAcquire(options?.stalled === true ? { leaseTime: TTL_MS } : {})
      leases.set(actor, lease)
      lease?.signal.addEventListener('abort', () => {
        if (options?.stalled === true) printAction(actor, 'lease.signal', 'aborted: the lock is lost')
      })
      printAction(actor, 'lock.tryAcquire()', lease === null ? 'busy' : 'acquired')
      return lease !== null
    },
    async release(actor) {
      printAction(actor, 'lease.release()', String(await leases.get(actor)?.release()))
    },
    async tryUsing(actor, work, within) {
      const result = await lock.tryUsing({ within }, (lease) => {
        printAction(
          actor,
          within === undefined ? 'lock.tryUsing(…)' : 'lock.tryUsing({ within }, …)',
          'acquired',
        )
        return work(lease)
      })
      return result.acquired && result.value
    },
  }
}

function pause(actor: Actor, activity: string, signal: AbortSignal): Promise<void> {
  printAction(actor, `${activity} for ${DELAY_MS} ms`)
  return sleep(DELAY_MS, undefined, { signal })
}

function printAction(actor: Actor, action: string, result = ''): void {
  console.log(`    ${actor}  ${action.padEnd(32)}${result}`.trimEnd())
}
