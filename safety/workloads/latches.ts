/**
 * The workload and the check for latches that only one worker uses. The worker waits for each latch while it
 * sends the count-downs one after another.
 */
import type { CountDownLatch, Holdfast } from '../../src/index.ts'
import { lossesOf } from '../checks/data-loss.ts'
import type { Finding } from '../checks/findings.ts'
import type { LatchEvent } from '../history/events.ts'
import { now } from '../history/journal.ts'
import type { Overlap } from '../checks/overlaps.ts'
import type { History } from '../history/history.ts'

/** The name prefix of all latches. */
export const LATCH_PREFIX = 'latch of '

const INITIAL_LATCH_COUNT = 4
const OPEN_WITHIN_MS = 20_000

/**
 * Creates a latch, waits for it and counts it down to zero. If a command fails, returns undefined, unless the
 * latch had already opened too early.
 */
export async function latchRound(holdfast: Holdfast, latchName: string): Promise<LatchEvent | undefined> {
  const startedAt = now()
  const countDownLatch = holdfast.countDownLatch(latchName)
  const abortController = new AbortController()
  let openedAtPromise: Promise<number | undefined> | undefined
  let lastCountDownAt: number | undefined
  try {
    if (!(await countDownLatch.trySetCount(INITIAL_LATCH_COUNT))) return undefined
    openedAtPromise = waitUntilOpen(countDownLatch, abortController.signal)
    for (let step = 1; step < INITIAL_LATCH_COUNT; step++) await countDownLatch.countDown()
    lastCountDownAt = now()
    await countDownLatch.countDown()
    // The time limit starts only now, because the count-downs can be slow on a loaded machine.
    const timer = setTimeout(() => abortController.abort(), OPEN_WITHIN_MS)
    const openedAt = await openedAtPromise
    clearTimeout(timer)
    return {
      is: 'latch',
      latch: latchName,
      from: startedAt,
      lastAt: lastCountDownAt,
      openedAt: openedAt ?? null,
    }
  } catch {
    abortController.abort()
    lastCountDownAt ??= now()
    const openedAt = await openedAtPromise
    // Delete the latch. Only this worker uses it, so its count would otherwise stay on the server forever.
    await countDownLatch.delete().catch(() => false)
    return openedAt === undefined || openedAt >= lastCountDownAt
      ? undefined
      : { is: 'latch', latch: latchName, from: startedAt, lastAt: lastCountDownAt, openedAt }
  }
}

/** Waits for the latch. Returns the time at which it opened, or undefined after an abort or an error. */
async function waitUntilOpen(
  countDownLatch: CountDownLatch,
  signal: AbortSignal,
): Promise<number | undefined> {
  // A call without a `waitTime` would give up during an outage.
  const isOpen = await countDownLatch.tryWait({ waitTime: 3_600_000, signal }).catch(() => false)
  return isOpen ? now() : undefined
}

/** The latches that opened before their last count-down was sent. */
export function latchesOpenedEarly(history: History): Overlap[] {
  return history.latches.flatMap(({ latch: key, from, lastAt, openedAt: at }) => {
    if (at === null || at >= lastAt) return []
    return [{ key, from: at, to: lastAt, calls: [], cause: lossesOf(history, key, { from, to: at }).at(-1) }]
  })
}

/** Reports latches that opened early or never, unless their server had lost data by then. */
export function checkLatches(history: History): Finding[] {
  const earlyFindings = latchesOpenedEarly(history)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from, to }) => ({
      at: from,
      message: `${key} opened ${(to - from).toFixed(3)} ms before its last count-down`,
    }))
  const stuckFindings = history.latches
    .filter(({ openedAt: at }) => at === null)
    .filter(({ latch, from, t }) => lossesOf(history, latch, { from, to: t }).length === 0)
    .map(({ latch, t }) => ({ at: t, message: `${latch} did not open after its last count-down` }))
  return [...earlyFindings, ...stuckFindings].map((finding) => ({
    ...finding,
    check: 'latch',
    lock: undefined,
    calls: [],
  }))
}
