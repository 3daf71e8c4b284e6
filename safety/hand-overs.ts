/**
 * Hand-overs: a lock that only two callers know of, on instances of their own, so that nothing but the message of a
 * release tells the one that waits. Among the other locks a lost message hides: somebody else comes by and takes it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast } from '../src/index.js'
import { lossesOf } from './data-loss.js'
import type { Finding } from './findings.js'
import type { HandOverEvent } from './history.js'
import { lengthOutside, meets, percentile, type Span } from './intervals.js'
import { now } from './journal.js'
import type { Random } from './random.js'
import type { Story } from './story.js'
import type { Kind } from './things.js'
import { waysOf, type Way } from './ways.js'

/** With this the name of each of their locks begins. */
export const HANDED = 'handed on by '

/** Those whose waiters sleep until they are told. */
const KINDS: readonly Kind[] = ['lock', 'fair', 'fenced', 'read-write', 'permits']
const LASTING: ReadonlySet<Kind> = new Set(['fenced', 'permits'])
const LEASE_MS = 10_000
const WAIT_MS = 5_000
/** Nobody looks by itself within the time that is waited. */
const LOOK_MS = 20_000
/** The waiter may have tried, subscribed or gone to sleep when the release comes. */
const HOLD_MS = 8
const BOUND_MS = 2_000
/** The fault in which releases are told and nobody hears of it, also not later: who waits finds out by the next look. */
export const MESSAGES_LOST = 'messages lost'
/** A subscription is there again some time after a fault. */
const AFTERMATH_MS = 2_000

/** `giver` and `taker`: of one process, which know nothing of each other. `place`: where they meet. */
export interface Pair {
  readonly giver: Holdfast
  readonly taker: Holdfast
  readonly place: string
  readonly round: number
  /** Where no message can come, who waits looks by itself. */
  readonly silent: boolean
}

/** Undefined: a call failed, or the lease was over before its release. */
export async function handOverRound(pair: Pair, random: Random): Promise<HandOverEvent | undefined> {
  const kind = random.pick(KINDS)
  // A name that was used a moment ago is still subscribed; but some leave a counter behind for ever.
  const round = LASTING.has(kind) ? '' : `#${String(pair.round)}`
  const lock = `${HANDED}${pair.place}${round}: ${kind}`
  const first = excluding(waysOf(pair.giver, { kind, name: lock }, []))
  const second = random.pick(waysOf(pair.taker, { kind, name: lock }, []))
  const from = now()
  const ended = new AbortController()
  try {
    const lease = await first.taking.acquire({ waitTime: LEASE_MS, leaseTime: LEASE_MS })
    const taken = takenAt(second, pair.silent ? undefined : LOOK_MS, ended.signal)
    // It may fail while the release is still waited for, and nobody would have heard of it then.
    taken.catch(() => undefined)
    await sleep(random.between(0, HOLD_MS))
    const releasedAt = now()
    const outcome = await lease.release()
    const grantedAt = await taken
    return outcome === 'released' ? { is: 'handed', lock, from, releasedAt, grantedAt } : undefined
  } catch {
    ended.abort()
    return undefined
  }
}

/** Whoever has it keeps out everybody else. */
function excluding(ways: readonly Way[]): Way {
  const way = ways.find(({ alone }) => alone)
  if (way === undefined) throw new Error('nobody is alone there')
  return way
}

/** Null: it was not granted in time. */
async function takenAt(
  { taking }: Way,
  pollInterval: number | undefined,
  signal: AbortSignal,
): Promise<number | null> {
  const options = { waitTime: WAIT_MS, leaseTime: LEASE_MS, pollInterval, signal }
  const lease = await taking.tryAcquire(options)
  const at = now()
  await lease?.release()
  return lease === null ? null : at
}

/** How long a waiter was not let in although nothing was broken. */
function unexplainedMs(story: Story, { process, releasedAt, grantedAt, t }: Handed): number {
  const isLost = story
    .faultsOn(process)
    .some(({ fault, from, to }) => fault === MESSAGES_LOST && from <= releasedAt && releasedAt <= to)
  if (isLost) return 0
  const span = { from: releasedAt, to: grantedAt ?? t }
  const troubles = story.troubles(process).map(({ from, to }) => ({ from, to: to + AFTERMATH_MS }))
  return lengthOutside(span, troubles)
}

type Handed = Story['handOvers'][number]

/** Whoever waits is told of the release. */
export function checkHandOvers(story: Story): Finding[] {
  return story.handOvers.flatMap((handed) => {
    const ms = unexplainedMs(story, handed)
    const { lock, from, t: at } = handed
    if (ms <= BOUND_MS) return []
    const span = { from, to: at }
    const losses = [...lossesOf(story, lock, span), ...story.returns.filter((back) => meets(back, span))]
    // A loss explains nothing if the waiter was overdue before it.
    if (losses.some((loss) => unexplainedMs(story, { ...handed, grantedAt: loss.from }) <= BOUND_MS))
      return []
    const what = `'${lock}' was released, and who waited for it was not let in for ${ms.toFixed(0)} ms`
    return [{ check: 'wakeup', lock: undefined, at, what, calls: [], ms }]
  })
}

/** From a release to the next holder, while nothing was broken. */
export interface HandOverTimes {
  readonly count: number
  readonly p50: number
  readonly p99: number
  readonly max: number
}

export function handOverTimes(story: Story): HandOverTimes | undefined {
  const quiet = story.handOvers.flatMap((handed) => {
    const { releasedAt: from, grantedAt: to } = handed
    if (to === null) return []
    const span: Span = { from, to }
    const isQuiet = unexplainedMs(story, handed) === to - from
    return isQuiet ? [lengthOutside(span, story.stalls(handed.process))] : []
  })
  if (quiet.length === 0) return undefined
  const at = (share: number): number => percentile(quiet, share)
  return { count: quiet.length, p50: at(0.5), p99: at(0.99), max: Math.max(...quiet) }
}
