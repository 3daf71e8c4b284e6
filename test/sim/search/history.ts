/** What happened in a run: the calls, the leases, a readable timeline, and the violations that the checks found. */
import { createHash } from 'node:crypto'
import { currentProcess, type SimProcess } from '../core/process.ts'
import type { Simulation } from '../core/simulation.ts'
import type { ObjectKind } from './scenario.ts'

/** The properties that a run can violate. */
export const CHECKS = {
  overlap: 'conflicting leases are never held at the same time',
  token: 'fencing tokens increase',
  fence: 'a guard refuses a token below one that it has accepted',
  ttl: 'the store keeps a lease for as long as its holder counts on, and no longer than it asked',
  expiry: "after every event, no lease's deadline is later than its expiry in the store",
  'self-wait': 'a holder that awaits a call for its own lock gets SelfHeldError, and no other call does',
  deadline: 'waitTime, a signal, close(), leaseTime and maxHold take effect on time',
  record: 'the results and the record of a job or a single flight tell what has happened',
  force: 'a renewed lease notices a forced release at its next renewal',
  repeated:
    "an attempt at a tick or a count-down is applied at most once, and a semaphore's permits all return",
  misdirected: 'a release request reaches no call that began after it',
  unreached: 'a release request reaches every call that began before it, promptly unless there are faults',
  error: 'a call fails only with a documented error, and no error goes unhandled',
  stuck: 'every call ends',
  leftover: 'nothing stays in the store but tokens, ticks, counters and records that expire',
  forgotten: "an idle process has no node in any of ZooKeeper's queues",
  lost: 'no lease is lost unless a fault hits its process',
  unavailable: 'no server is called unavailable unless a fault hits the caller',
  count: 'without faults, the store has the hold count of the leases',
  skipped: 'without faults, and after a crash, a job runs when it is due',
  order:
    'without faults, a fair lock, and any lock within one process, serves calls in order of arrival, unless they are about to give up',
  idle: 'a free object refuses no call and leaves no waiter asleep, even after a kill, a close, a reset or a lost message',
  queue: 'a fleet is served in order of arrival, except for single attempts, last attempts and faults',
  'timed out': 'no call of a fleet times out on a lock that stays free',
  turns: "in a fleet, neither today's processes nor those of a release shut out the others",
  starved: 'without faults, no call waits for longer than the starvation bound',
  'held back': 'without faults, a blocked writer or large request gives way to callers that could proceed',
} as const
export type Check = keyof typeof CHECKS

export interface Finding {
  readonly check: Check
  readonly atMs: number
  readonly message: string
}

/** The part of an object that a call asks for. Claims on one name conflict if their shares add up to more than 1. */
export interface Claim {
  readonly names: readonly string[]
  readonly share: number
}

export interface Call {
  readonly id: number
  readonly process: SimProcess
  readonly object: ObjectKind
  readonly claim: Claim
  readonly waitTimeMs: number
  /** The outermost call, if this one is nested. */
  readonly outer: Call | undefined
  readonly startedMs: number
  /** Whether it has a signal that will abort. */
  readonly hasSignal?: boolean
  /** When the call got its lease or gave up. */
  waitEndedMs?: number
  /** Whether its `waitTime` ran out. */
  wasRefused?: boolean
  /** Whether it asks or listens for a release request, and so sends another command before its first attempt. */
  usesRequests?: boolean
  /** How long a grant to this call can stay in the store after its process has died. */
  survivesMs: number
}

export interface Hold {
  readonly call: Call
  /** Whether the lock must stay taken if the process dies, as for a fixed `leaseTime` or a detached lease. */
  outlivesProcess?: boolean
  readonly isRenewed: boolean
  /** The longest TTL that its call asked for. */
  readonly ttlMs: number
  readonly lease: { readonly held: boolean; readonly owner?: string; readonly token?: number }
  readonly grantedMs: number
  /** When the release had its reply. */
  releasedMs?: number
}

/** A time in which the store had no holder for the lock of a fleet. It may have begun earlier and ended later. */
export interface FreeSpan {
  readonly fromMs: number
  untilMs: number
  wasReserved: boolean
}

export class History {
  readonly calls: Call[] = []
  readonly holds: Hold[] = []
  readonly freeSpans: FreeSpan[] = []
  readonly findings: Finding[] = []
  /** The documented faults of client libraries that occurred. They are no violations. */
  readonly knownGaps: string[] = []
  /** When the connections of some process were reset. */
  readonly resetsMs: number[] = []
  /** The transactions that have called `confirm`, and so lock their lease's row. */
  readonly confirmations: { readonly names: readonly string[]; endedMs: number }[] = []
  /** When each killed process died. */
  readonly deaths = new Map<SimProcess, number>()
  readonly timeline: { readonly atMs: number; readonly text: string; readonly isCommand: boolean }[] = []
  readonly #simulation: Simulation

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  get nowMs(): number {
    return this.#simulation.nowMs
  }

  /** Two runs have the same digest only if they sent the same commands and had the same results at the same times. */
  get digest(): string {
    const hash = createHash('sha1')
    for (const { text } of this.timeline) hash.update(text)
    return hash.digest('hex').slice(0, 12)
  }

  log(text: string, process = currentProcess(), isCommand = false): void {
    const line = `${(this.nowMs / 1_000).toFixed(6).padStart(11)}  ${process?.name.padEnd(8)}  ${text}`
    // The ports of the real servers and the folders of SQLite files differ between runs.
    this.timeline.push({
      atMs: this.nowMs,
      text: line.replace(/127\.0\.0\.1:\d+|holdfast-search-\w+/g, 'server'),
      isCommand,
    })
  }

  report(check: Check, message: string, atMs = this.nowMs): void {
    this.findings.push({ check, atMs, message })
    this.log(`VIOLATION (${check}): ${message}`)
  }
}

export function describeCall({ id, process, object }: Call): string {
  return `call ${id} of ${process.name} on ${object}`
}
