/** Runs one round in which callers in several processes contend for locks. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../../test/support/server.js'
import type { Contender } from '../contenders/index.mjs'
import { judge, proveExclusion, type Contest, type ContestOptions, type Notes } from './judge.js'
import { commandsExecuted, processorMicros } from './server.js'

/** The workload of each process. Timestamps are in ms on the monotonic clock that all processes share. */
export interface RunInput {
  readonly names: readonly string[]
  readonly callers: number
  readonly beginAt: number
  readonly endAt: number
  readonly holdMs: number
  readonly restMs: number
  readonly patienceMs: number
}

/** A pool of processes that contend for locks. Each method addresses the first `count` processes. */
export interface Participants {
  open(count: number, input: { readonly contender: Contender; readonly url: string }): Promise<void>
  run(count: number, input: RunInput): Promise<readonly Notes[]>
  close(count: number): Promise<void>
}

const PATIENCE_MS = 1_500
const WARM_UP_MS = 150
const COMPILE_MS = 2_500
const START_MS = 30

function now(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** Measures the server's CPU time between two timestamps, in microseconds. */
async function usedBetween(server: RedisServer, from: number, to: number): Promise<number> {
  await sleep(from - now())
  const before = await processorMicros(server)
  await sleep(to - now())
  return (await processorMicros(server)) - before
}

interface Place {
  readonly server: RedisServer
  readonly participants: Participants
}

/** For each library and setting, the number of processes that are warmed up. */
const compiled = new WeakMap<Participants, Map<string, number>>()

/**
 * Runs a library at full speed before its first measurement in these processes, because JIT compilation makes
 * code several times faster during its first seconds.
 */
async function compile(
  { server, participants }: Place,
  contender: Contender,
  { processes, callers }: ContestOptions,
): Promise<void> {
  const done = compiled.get(participants) ?? new Map<string, number>()
  compiled.set(participants, done)
  const key = [contender.file, contender.client, contender.setting].join()
  if ((done.get(key) ?? 0) >= processes) return
  done.set(key, processes)
  await participants.open(processes, { contender, url: server.url })
  const beginAt = now() + START_MS
  const times = { beginAt, endAt: beginAt + COMPILE_MS, holdMs: 0, restMs: 0, patienceMs: PATIENCE_MS }
  await participants.run(processes, { names: ['bench:compile'], callers, ...times })
  await participants.close(processes)
  await server.send('FLUSHALL')
}

let contests = 0

/** Runs and analyses one round. Rejects if a lock had more holders than it allows. */
export async function contest(place: Place, contender: Contender, options: ContestOptions): Promise<Contest> {
  const { server, participants } = place
  const { processes, callers, locks, sliceMs, holdMs, restMs, warmUpMs = WARM_UP_MS } = options
  await compile(place, contender, options)
  const number = ++contests
  const names = Array.from({ length: locks }, (_, i) => `bench:${number}:${i}`)
  await participants.open(processes, { contender, url: server.url })
  const before = await commandsExecuted(server)
  const beginAt = now() + START_MS
  const from = beginAt + warmUpMs
  const endAt = from + sliceMs
  const times = { beginAt, endAt, holdMs, restMs, patienceMs: PATIENCE_MS }
  const using = usedBetween(server, from, endAt)
  const notes = await participants.run(processes, { names, callers, ...times })
  const micros = await using
  const commands = (await commandsExecuted(server)) - before
  await participants.close(processes)
  await server.send('FLUSHALL')
  const found = judge(notes, { ...options, from, to: endAt, commands, micros })
  proveExclusion(found, contender.holders)
  return found
}
