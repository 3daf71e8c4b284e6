/** Plans the requests of the service benchmark, and analyses their answers. */
import { median, quantile, sum } from './statistics.ts'
import { DEFAULT_TRAFFIC, planCalls } from './traffic.ts'
import { verify } from './verify.mjs'

/** The settings, each of which `--set` can replace. */
export const DEFAULT_SERVICE = {
  processes: 2,
  /** Added to each round trip to the store. */
  delayMs: 1,
  /** The pause between the route's read and its write. */
  workMs: 5,
  /** Payments per second. */
  rate: 200,
  /** The length of a contender's turn. */
  seconds: 1,
  /** One payment in this many is sent to two processes at once. */
  duplicateEvery: 25,
  /** The number of payments that are first sent at full speed. */
  warmUp: 30_000,
  seed: 1,
}

export type ServiceSettings = Readonly<typeof DEFAULT_SERVICE>

export interface Payment {
  /** In ms from the start of the turn. */
  readonly at: number
  readonly user: string
  /** Each of these gets one request. */
  readonly processes: readonly number[]
}

export interface Answer {
  readonly status: string
  /** From the planned arrival. */
  readonly latencyMs: number
}

export interface Turn {
  /** The answers to each payment. */
  readonly answers: readonly (readonly Answer[])[]
  /** The sum of the balances. Each request should have added 1. */
  readonly stored: number
  readonly cpuMs: number
  /** The mean resident memory of the processes, after the turn. */
  readonly memoryMb: number
}

/** Times are in ms. */
export interface ServiceSummary {
  readonly p50: number
  readonly p99: number
  /** The median latency of the slower of two duplicates. */
  readonly collision: number
  /** For each request. */
  readonly cpu: number
  /** The most after any turn. */
  readonly memoryMb: number
}

/** Each payment has its own user, also across seeds, so only duplicates collide. */
export function planPayments(settings: ServiceSettings, burst = 0): readonly Payment[] {
  const { processes, rate, seconds, seed, duplicateEvery } = settings
  return planCalls({ ...DEFAULT_TRAFFIC, processes, rate, seconds, seed, burst }, 1).map(
    ({ at, process }, i) => ({
      at,
      user: `${seed}-${i}`,
      processes: (i + 1) % duplicateEvery === 0 ? [process, (process + 1) % processes] : [process],
    }),
  )
}

export function countLostWrites(turns: readonly Turn[]): number {
  return sum(turns.map(({ answers, stored }) => answers.flat().length - stored))
}

/** Throws if a request failed, if a lock let a write get lost, or if the duplicates would not have needed a lock. */
export function verifyWrites(
  turns: readonly Turn[],
  { name, isLocked }: { name: string; isLocked: boolean },
): void {
  const payments = turns.flatMap(({ answers }) => answers)
  const failure = payments.flat().find(({ status }) => status !== '200')
  verify(
    failure === undefined,
    `${name} should answer every request with 200, but one got ${failure?.status}`,
  )
  const lost = countLostWrites(turns)
  if (!isLocked && payments.some(({ length }) => length > 1))
    verify(lost > 0, `${name} should lose writes among duplicates, but lost none`)
  else verify(lost === 0, `${name} should lose no write, but lost ${lost}`)
}

export function summariseTurns(turns: readonly Turn[]): ServiceSummary {
  const payments = turns
    .flatMap(({ answers }) => answers)
    .map((each) => each.map(({ latencyMs }) => latencyMs))
  const latencies = payments.flat()
  return {
    p50: median(latencies),
    p99: quantile(latencies, 0.99),
    collision: median(payments.filter(({ length }) => length > 1).map((pair) => Math.max(...pair))),
    cpu: sum(turns.map(({ cpuMs }) => cpuMs)) / latencies.length,
    memoryMb: Math.max(...turns.map(({ memoryMb }) => memoryMb)),
  }
}
