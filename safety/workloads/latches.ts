/** Workload and checker for latches that one worker counts down sequentially while it also waits on them. */
import type { CountDownLatch, Holdfast } from '../../src/index.js'
import { lossesOf } from '../checks/data-loss.js'
import type { Finding } from '../checks/findings.js'
import type { LatchEvent } from '../history/events.js'
import { now } from '../history/journal.js'
import type { Overlap } from '../checks/overlaps.js'
import type { History } from '../history/history.js'

/** The name prefix of all latches. */
export const LATCH_PREFIX = 'latch of '

const LATCH_COUNT = 4
const OPEN_WITHIN_MS = 20_000

/**
 * Runs one round on a new latch. Returns undefined if a command failed, unless the latch had already opened
 * early.
 */
export async function latchRound(holdfast: Holdfast, latch: string): Promise<LatchEvent | undefined> {
  const from = now()
  const countDownLatch = holdfast.countDownLatch(latch)
  const abortController = new AbortController()
  let pendingOpen: Promise<number | undefined> | undefined
  let lastAt: number | undefined
  try {
    if (!(await countDownLatch.trySetCount(LATCH_COUNT))) return undefined
    pendingOpen = waitUntilOpen(countDownLatch, abortController.signal)
    for (let step = 1; step < LATCH_COUNT; step++) await countDownLatch.countDown()
    lastAt = now()
    await countDownLatch.countDown()
    return { is: 'latch', latch, from, lastAt, openedAt: (await pendingOpen) ?? null }
  } catch {
    abortController.abort()
    lastAt ??= now()
    const at = await pendingOpen
    // Delete the latch, because no other caller would count it down.
    await countDownLatch.delete().catch(() => false)
    return at === undefined || at >= lastAt ? undefined : { is: 'latch', latch, from, lastAt, openedAt: at }
  }
}

/** Waits on the latch. Returns when it opened, or undefined on a timeout or error. */
async function waitUntilOpen(
  countDownLatch: CountDownLatch,
  signal: AbortSignal,
): Promise<number | undefined> {
  const isOpen = await countDownLatch.tryWait({ waitTime: OPEN_WITHIN_MS, signal }).catch(() => false)
  return isOpen ? now() : undefined
}

/** The latches that opened before their last count-down was sent. */
export function earlyLatches(history: History): Overlap[] {
  return history.latches.flatMap(({ latch: key, from, lastAt, openedAt: at }) => {
    if (at === null || at >= lastAt) return []
    return [{ key, from: at, to: lastAt, calls: [], cause: lossesOf(history, key, { from, to: at }).at(-1) }]
  })
}

/** Reports latches that opened early or never, unless their server had lost data by then. */
export function checkLatches(history: History): Finding[] {
  const early = earlyLatches(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from, to }) => ({
      at: from,
      message: `${key} opened ${(to - from).toFixed(3)} ms before its last count-down`,
    }))
  const stuck = history.latches
    .filter(({ openedAt: at }) => at === null)
    .filter(({ latch, from, t }) => lossesOf(history, latch, { from, to: t }).length === 0)
    .map(({ latch, t }) => ({ at: t, message: `${latch} did not open after its last count-down` }))
  return [...early, ...stuck].map((finding) => ({ ...finding, check: 'latch', lock: undefined, calls: [] }))
}
