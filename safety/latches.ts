/** Workload and checker for latches that one worker counts down sequentially while it also waits on them. */
import type { CountDownLatch, Holdfast } from '../src/index.js'
import { lossesOf } from './data-loss.js'
import type { Finding } from './findings.js'
import type { LatchEvent } from './history.js'
import { now } from './journal.js'
import type { Overlap } from './overlaps.js'
import type { Story } from './story.js'

/** The name prefix of all latches. */
export const LATCH = 'latch of '

const STEPS = 4
const OPEN_WITHIN_MS = 20_000

/**
 * Runs one round on a new latch. Returns undefined if a command failed, unless the latch had already opened
 * early.
 */
export async function latchRound(holdfast: Holdfast, latch: string): Promise<LatchEvent | undefined> {
  const from = now()
  const gate = holdfast.countDownLatch(latch)
  const ended = new AbortController()
  let opened: Promise<number | undefined> | undefined
  let lastAt: number | undefined
  try {
    if (!(await gate.trySetCount(STEPS))) return undefined
    opened = openedAt(gate, ended.signal)
    for (let step = 1; step < STEPS; step++) await gate.countDown()
    lastAt = now()
    await gate.countDown()
    return { is: 'latch', latch, from, lastAt, openedAt: (await opened) ?? null }
  } catch {
    ended.abort()
    lastAt ??= now()
    const at = await opened
    // Delete the latch, because no other caller would count it down.
    await gate.delete().catch(() => false)
    return at === undefined || at >= lastAt ? undefined : { is: 'latch', latch, from, lastAt, openedAt: at }
  }
}

/** Waits on the latch. Returns when it opened, or undefined on a timeout or error. */
async function openedAt(gate: CountDownLatch, signal: AbortSignal): Promise<number | undefined> {
  const isOpen = await gate.tryWait({ waitTime: OPEN_WITHIN_MS, signal }).catch(() => false)
  return isOpen ? now() : undefined
}

/** The latches that opened before their last count-down was sent. */
export function earlyLatches(story: Story): Overlap[] {
  return story.latches.flatMap(({ latch: key, from, lastAt, openedAt: at }) => {
    if (at === null || at >= lastAt) return []
    return [{ key, from: at, to: lastAt, calls: [], cause: lossesOf(story, key, { from, to: at }).at(-1) }]
  })
}

/** Reports latches that opened early or never, unless their server had lost data by then. */
export function checkLatches(story: Story): Finding[] {
  const early = earlyLatches(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from, to }) => ({
      at: from,
      what: `${key} opened ${(to - from).toFixed(3)} ms before its last count-down`,
    }))
  const stuck = story.latches
    .filter(({ openedAt: at }) => at === null)
    .filter(({ latch, from, t }) => lossesOf(story, latch, { from, to: t }).length === 0)
    .map(({ latch, t }) => ({ at: t, what: `${latch} did not open after its last count-down` }))
  return [...early, ...stuck].map((found) => ({ ...found, check: 'latch', lock: undefined, calls: [] }))
}
