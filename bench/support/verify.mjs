// Checks that a contender really runs with the settings in its label. A failed check throws, which fails the
// benchmark.
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers/promises'

/** @typedef {(...command: string[]) => Promise<unknown>} Send Sends one command to Redis. */

// A copy, so that `verifyRetryDelay` does not record this module's own pauses.
const sleep = timers.setTimeout

const POLL_MS = 2
const TIMEOUT_MS = 5_000
const MIN_RETRIES = 3

/**
 * @param {boolean} condition
 * @param {string} problem What was expected, and what was found.
 * @returns {void}
 */
export function verify(condition, problem) {
  if (!condition) throw new Error(`verification failed: ${problem}`)
}

/**
 * Polls until the condition is true. Resolves with false after the timeout.
 * @param {() => boolean | Promise<boolean>} condition
 * @returns {Promise<boolean>}
 */
export async function becomesTrue(condition, timeoutMs = TIMEOUT_MS) {
  const endAt = performance.now() + timeoutMs
  while (!(await condition())) {
    if (performance.now() > endAt) return false
    await sleep(POLL_MS)
  }
  return true
}

/**
 * Verifies that the key of a newly acquired lock has this TTL on the server.
 * @param {Send} send
 * @param {string} key
 * @param {number} ttlMs
 * @returns {Promise<void>}
 */
export async function verifyTtl(send, key, ttlMs) {
  const actualTtlMs = Number(await send('PTTL', key))
  verify(
    actualTtlMs > ttlMs / 2 && actualTtlMs <= ttlMs,
    `${key} should have a TTL of ${ttlMs} ms, but has ${actualTtlMs}`,
  )
}

/**
 * Adds the delay of every new timer to `delays`, until the returned function is called. Timers that outlast a
 * check are left out, such as the timeouts of a connection pool.
 * @param {number[]} delays
 * @returns {() => void}
 */
function recordDelays(delays) {
  const originalSetTimeout = globalThis.setTimeout
  /** @type {<Timer extends Function>(timer: Timer, delayIndex: number) => Timer} */
  const spyOn = (timer, delayIndex) =>
    new Proxy(timer, {
      apply(target, self, args) {
        if (args[delayIndex] < TIMEOUT_MS) delays.push(args[delayIndex])
        return Reflect.apply(target, self, args)
      },
    })
  globalThis.setTimeout = spyOn(originalSetTimeout, 1)
  timers.setTimeout = spyOn(sleep, 0)
  syncBuiltinESMExports()
  return () => {
    globalThis.setTimeout = originalSetTimeout
    timers.setTimeout = sleep
    syncBuiltinESMExports()
  }
}

/**
 * Verifies that a polling waiter sleeps for `retryMs` (±50 %) between attempts. The check reads the
 * timers that the waiter sets, because the time between its commands depends on the machine's load.
 * @param {() => Promise<() => unknown>} acquire Acquires one lock, or one of `holders` permits.
 * @param {{ retryMs: number, holders?: number }} label
 * @returns {Promise<void>}
 */
export async function verifyRetryDelay(acquire, { retryMs, holders = 1 }) {
  const releases = await Promise.all(Array.from({ length: holders }, acquire))
  /** @type {number[]} */
  const delays = []
  const stopRecording = recordDelays(delays)
  const waiter = acquire()
  const countRetries = () => delays.filter((ms) => Math.abs(ms - retryMs) < retryMs / 2).length
  await becomesTrue(() => countRetries() >= MIN_RETRIES || delays.length >= MIN_RETRIES * 3)
  stopRecording()
  for (const release of releases) await release()
  const release = await waiter
  await release()
  verify(
    countRetries() >= MIN_RETRIES,
    `a waiter should retry every ${retryMs} ms, but slept for [${delays.join(', ')}]`,
  )
}

/**
 * Verifies that exactly `holders` of `attempts` callers can hold an object at once.
 * @param {() => Promise<{ release: () => Promise<unknown> } | null>} tryAcquire
 * @param {{ attempts: number, holders: number }} expected
 * @returns {Promise<void>}
 */
export async function verifyHolders(tryAcquire, { attempts, holders }) {
  const leases = []
  for (let i = 0; i < attempts; i++) leases.push(await tryAcquire())
  const grantedLeases = leases.filter((lease) => lease !== null)
  for (const lease of grantedLeases) await lease.release()
  verify(
    grantedLeases.length === holders,
    `${holders} of ${attempts} callers should acquire, but ${grantedLeases.length} did`,
  )
}
