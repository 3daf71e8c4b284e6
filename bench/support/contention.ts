/** Runs one round in which callers in several processes contend for locks. */
import type { RedisServer } from '../../test/support/server.ts'
import type { Contender } from '../contenders/index.mjs'
import {
  analyzeRound,
  verifyExclusion,
  type ContentionResult,
  type ContentionOptions,
  type Timeline,
} from './timeline.ts'

/** The workload of each process. Timestamps are in ms on the monotonic clock that all processes share. */
export interface RunInput {
  readonly names: readonly string[]
  readonly callers: number
  readonly beginAt: number
  readonly endAt: number
  readonly holdMs: number
  /** The fraction by which a hold may be shorter or longer. Defaults to 0. */
  readonly holdJitter?: number
  readonly pauseMs: number
  readonly drainMs: number
}

/** A pool of processes that contend for locks. Each method addresses the first `count` processes. */
export interface Participants {
  open(count: number, input: { readonly contender: Contender; readonly url: string }): Promise<void>
  run(count: number, input: RunInput): Promise<readonly Timeline[]>
  close(count: number): Promise<void>
}

const DRAIN_TIMEOUT_MS = 1_500
const WARM_UP_MS = 150
const JIT_WARM_UP_MS = 2_500
const START_DELAY_MS = 30

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

interface Environment {
  readonly server: RedisServer
  readonly participants: Participants
  readonly jitWarmUpMs?: number
}

/** The contenders that have run the JIT warm-up in each pool. */
const warmContenders = new WeakMap<Participants, Set<Contender>>()

/**
 * Warms up a library before its first measurement in these processes. JIT compilation makes code several
 * times faster during the first seconds.
 */
async function warmUpJit(
  { server, participants, jitWarmUpMs = JIT_WARM_UP_MS }: Environment,
  contender: Contender,
  { processes, callers }: ContentionOptions,
): Promise<void> {
  const warm = warmContenders.get(participants) ?? new Set()
  if (warm.has(contender)) return
  warmContenders.set(participants, warm.add(contender))
  await participants.open(processes, { contender, url: server.url })
  const beginAt = now() + START_DELAY_MS
  const timingOptions = {
    beginAt,
    endAt: beginAt + jitWarmUpMs,
    holdMs: 0,
    pauseMs: 0,
    drainMs: DRAIN_TIMEOUT_MS,
  }
  await participants.run(processes, { names: ['bench:compile'], callers, ...timingOptions })
  await participants.close(processes)
  await server.send('FLUSHALL')
}

let roundCount = 0

/** Runs and analyses one round. Rejects if a lock had more holders than it allows. */
export async function runContention(
  environment: Environment,
  contender: Contender,
  options: ContentionOptions,
): Promise<ContentionResult> {
  const { server, participants } = environment
  const { processes, callers, locks, sliceMs, holdMs, pauseMs } = options
  await warmUpJit(environment, contender, options)
  const round = ++roundCount
  const names = Array.from({ length: locks }, (_, i) => `bench:${round}:${i}`)
  await participants.open(processes, { contender, url: server.url })
  const beginAt = now() + START_DELAY_MS
  const startMs = beginAt + WARM_UP_MS
  const endAt = startMs + sliceMs
  const times = { beginAt, endAt, holdMs, pauseMs, drainMs: DRAIN_TIMEOUT_MS }
  const timelines = await participants.run(processes, { names, callers, ...times })
  await participants.close(processes)
  await server.send('FLUSHALL')
  const result = analyzeRound(timelines, { ...options, from: startMs, to: endAt })
  verifyExclusion(result, contender.holders)
  return result
}
