/** Latches: each is counted down by one worker, one step after the other, while somebody waits there. */
import type { CountDownLatch, Holdfast } from '../src/index.js'
import { lossesOf } from './data-loss.js'
import type { Finding } from './findings.js'
import type { LatchEvent } from './history.js'
import { now } from './journal.js'
import type { Overlap } from './overlaps.js'
import type { Story } from './story.js'

/** With this every latch's name begins. */
export const LATCH = 'latch of '

const STEPS = 4
const OPEN_WITHIN_MS = 20_000

/** Undefined: a command failed, and the latch had not opened before its last count-down. */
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
    // Nobody else would ever open it.
    await gate.delete().catch(() => false)
    return at === undefined || at >= lastAt ? undefined : { is: 'latch', latch, from, lastAt, openedAt: at }
  }
}

/** Undefined: it did not open in time. */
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

/** It opens when all have counted down, and not before, unless its server had lost data by then. */
export function checkLatches(story: Story): Finding[] {
  const early = earlyLatches(story)
    .filter(({ cause }) => cause === undefined)
    .map(({ key, from, to }) => ({
      at: from,
      what: `${key} opened ${(to - from).toFixed(3)} ms before the last one counted down`,
    }))
  const stuck = story.latches
    .filter(({ openedAt: at }) => at === null)
    .filter(({ latch, from, t }) => lossesOf(story, latch, { from, to: t }).length === 0)
    .map(({ latch, t }) => ({ at: t, what: `${latch} did not open although all had counted down` }))
  return [...early, ...stuck].map((found) => ({ ...found, check: 'latch', lock: undefined, calls: [] }))
}
