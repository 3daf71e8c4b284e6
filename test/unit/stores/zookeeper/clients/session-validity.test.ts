import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  pingsAfterHandshake,
  recordPing,
  pingIntervalMs,
  validityOfWrite,
  type AnsweredPing,
  type ClockReading,
} from '../../../../../src/stores/zookeeper/clients/session-validity.js'

const T = 30_000
const WALL = 1_700_000_000_000

/** A moment of a machine that has not slept. */
function at(ms: number): ClockReading {
  return { monotonicMs: ms, wallMs: WALL + ms }
}

/** Pings that were answered after so many milliseconds, one after the other. */
function pinged(untilMs: number, everyMs = pingIntervalMs(T), answerMs = 5): readonly AnsweredPing[] {
  let pings = pingsAfterHandshake(at(0))
  for (let sentAtMs = everyMs; sentAtMs + answerMs <= untilMs; sentAtMs += everyMs)
    pings = recordPing(pings, { sent: at(sentAtMs), answeredAtMs: sentAtMs + answerMs }, T)
  return pings
}

describe('what a committed write proves', () => {
  it('is two thirds of the time-out while pings are steady', () => {
    for (const atMs of [0, 1_000, 10_000, 100_500])
      expect(validityOfWrite(pinged(atMs), at(atMs), T)).toEqual({ sentAtMs: atMs, durationMs: (T * 2) / 3 })
  })

  it('is less when this process was silent before', () => {
    const atMs = 60_000 + 15_000
    expect(validityOfWrite(pinged(60_010), at(atMs), T).durationMs).toBe(60_000 + T - atMs)
  })

  it('is less when answers take long', () => {
    const [quick, slow] = [5, 4_000].map((ms) =>
      validityOfWrite(pinged(60_000, pingIntervalMs(T), ms), at(60_000), T),
    )
    expect(slow?.durationMs).toBeLessThan(quick?.durationMs ?? 0)
  })

  it('is nothing after a silence that the session may not have outlived', () => {
    expect(validityOfWrite(pinged(60_010), at(60_000 + T), T).durationMs).toBe(0)
  })

  it('is less when the machine has slept, though its clock has not noticed', () => {
    const [asleepMs, lastMs] = [15_000, 52_000]
    const woken = { ...at(60_000), wallMs: at(60_000 + asleepMs).wallMs }
    expect(validityOfWrite(pinged(60_000), woken, T).durationMs).toBe(lastMs + T - (60_000 + asleepMs))
  })

  it('is the same when the clock on the wall is set back', () => {
    const set = { ...at(60_000), wallMs: 0 }
    expect(validityOfWrite(pinged(60_000), set, T).durationMs).toBe((T * 2) / 3)
  })

  it('keeps only pings that may still count', () => {
    expect(pinged(1_000_000).length).toBeLessThan(7)
  })
})

/** A client, a server that it talks to, and the leader, which ends sessions. */
interface Story {
  /** The leader asks the server so often, every half tick; the first time after `phaseMs`. */
  readonly beatMs: number
  readonly phaseMs: number
  /** The client's pings: after which pause each leaves, how much later a write follows, and how long both are on their way. */
  readonly pings: readonly {
    readonly pauseMs: number
    readonly writeMs: number
    readonly thereMs: number
    readonly backMs: number
  }[]
}

/** Stories of clients that pause so, over links of this kind. */
function storyWith(pauseMs: fc.Arbitrary<number>, wayMs: fc.Arbitrary<number>): fc.Arbitrary<Story> {
  const ping = { pauseMs, writeMs: fc.nat(pingIntervalMs(T)), thereMs: wayMs, backMs: wayMs }
  return fc.record({
    beatMs: fc.oneof(fc.constant(T / 4), fc.integer({ min: T / 30, max: T / 4 })),
    phaseMs: fc.nat(T / 4),
    pings: fc.array(fc.record(ping), { minLength: 1, maxLength: 40 }),
  })
}

const usually = fc.constant(pingIntervalMs(T))
const steady = storyWith(usually, fc.nat(T / 24))
/** Now and then the process stands still, or the link is slow. */
const troubled = storyWith(
  fc.oneof({ weight: 15, arbitrary: usually }, fc.integer({ min: T / 15, max: T })),
  fc.oneof({ weight: 9, arbitrary: fc.nat(50) }, fc.nat(T / 6)),
)

/** What a holder takes for a proof, and for how long. */
interface Rule {
  readonly proofAt: typeof validityOfWrite
  /** `pings`: an answered ping counts as much as a committed write. */
  readonly from: 'writes' | 'pings'
}

const ours: Rule = { proofAt: validityOfWrite, from: 'writes' }

/**
 * The time between the end of what is proven and the end of the session, for the worst moment of a cut between server and leader:
 * right after a write was committed. The server goes on to answer pings then.
 */
function marginsOf({ pings: sendings, ...beat }: Story, { proofAt, from }: Rule): number[] {
  const arrivals = [0]
  let answers: readonly AnsweredPing[] = []
  let pings = pingsAfterHandshake(at(0))
  let [pingedMs, arrivedMs, answeredAtMs, lastEndMs] = [0, 0, 0, T]
  const margins: number[] = []
  for (const { pauseMs, writeMs, thereMs, backMs } of sendings) {
    pingedMs += pauseMs
    // Nothing overtakes on one connection.
    arrivedMs = Math.max(arrivedMs, pingedMs + thereMs)
    answeredAtMs = Math.max(answeredAtMs, arrivedMs + backMs)
    answers = [...answers, { sent: at(pingedMs), answeredAtMs }]
    arrivals.push(arrivedMs)
    const nowMs = pingedMs + writeMs
    for (const ping of answers) if (ping.answeredAtMs <= nowMs) pings = recordPing(pings, ping, T)
    answers = answers.filter((ping) => ping.answeredAtMs > nowMs)
    const { sentAtMs, durationMs: lastsMs } = proofAt(pings, at(nowMs), T)
    arrivedMs = Math.max(arrivedMs, nowMs + thereMs)
    const endMs = toldAt(arrivals, arrivedMs, beat) + T
    // Nothing is written in a session that is over.
    if (arrivedMs >= endMs) break
    margins.push((from === 'writes' ? endMs : lastEndMs) - (sentAtMs + lastsMs))
    lastEndMs = endMs
  }
  return margins
}

/** When the leader was told of the session last, as it takes a request that has reached the server at `takenMs`. */
function toldAt(arrivals: readonly number[], takenMs: number, beat: Omit<Story, 'pings'>): number {
  const { beatMs, phaseMs } = beat
  const beatBefore = (ms: number): number => Math.floor((ms - phaseMs) / beatMs) * beatMs + phaseMs
  const told = arrivals.filter((ms) => ms <= beatBefore(takenMs)).at(-1) ?? 0
  // With the first beat behind the arrival; of the greeting it has heard at once.
  return told === 0 ? 0 : Math.min(beatBefore(takenMs), beatBefore(told) + beatMs)
}

/** That in no story a holder believes in its locks when the next one may enter. */
function inTime(stories: fc.Arbitrary<Story>, rule: Rule): fc.IPropertyWithHooks<[Story]> {
  return fc.property(stories, (story) => marginsOf(story, rule).every((marginMs) => marginMs >= 0))
}

describe('a holder that counts from committed writes', () => {
  it.each([
    ['steady', steady],
    ['troubled', troubled],
  ])('gives up before the leader ends its session in %s times', (_, stories) => {
    fc.assert(inTime(stories, ours), { numRuns: 5_000 })
  })

  it('has nearly two thirds of the time-out in steady times', () => {
    const proofAt: typeof validityOfWrite = (...known) => {
      const proof = validityOfWrite(...known)
      expect(proof.durationMs).toBeGreaterThan(T * 0.58)
      return proof
    }
    fc.assert(fc.property(steady, (story) => void marginsOf(story, { ...ours, proofAt })))
  })

  const lasting = (lastsMs: number): Rule => ({
    ...ours,
    proofAt: (_, { monotonicMs: atMs }) => ({ sentAtMs: atMs, durationMs: lastsMs }),
  })
  it.each([
    ['from answered pings', steady, { ...ours, from: 'pings' } satisfies Rule],
    ['the whole time-out', steady, lasting(T)],
    ['two thirds of it whenever it was silent', troubled, lasting((T * 2) / 3)],
  ])('would give up too late if it counted %s', (_, stories, rule) => {
    expect(fc.check(inTime(stories, rule), { numRuns: 5_000 }).failed).toBe(true)
  })
})
