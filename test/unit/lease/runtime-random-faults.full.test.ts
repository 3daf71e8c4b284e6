/**
 * Random histories of three processes that share a memory store while commands are lost, delayed and
 * duplicated. Two owners must never hold a lock at once, every call must settle, and no state may remain.
 */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ManualClock } from '../../../src/util/clock.ts'
import { EngineError, newDelivery, type Delivery } from '../../../src/engine/engine.ts'
import { MemoryEngine } from '../../../src/stores/memory/engine.ts'
import { MemoryStore } from '../../../src/stores/memory/store.ts'
import type { Operation, ReplyOf } from '../../../src/engine/operations.ts'
import type { Lease } from '../../../src/lease/hold/lease.ts'
import { Runtime } from '../../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../../src/locks/single-lock.ts'
import { resolveHoldfastOptions, type AcquireOptions } from '../../../src/options/options.ts'

const SEEDS = 40
const NAMES = ['lock', 'mutex'] as const
const IDLE = { held: 0, waiting: 0, queues: 0, pending: 0, compensating: 0 }

const unhandled: unknown[] = []
const onUnhandled = (error: unknown): void => {
  unhandled.push(error)
}
const onWarning = (): undefined => undefined
beforeAll(() => {
  process.on('unhandledRejection', onUnhandled)
  process.on('warning', onWarning)
})
afterAll(() => {
  process.off('unhandledRejection', onUnhandled)
  process.off('warning', onWarning)
})

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
  'locks stay exclusive, calls settle and nothing leaks under random faults (seed %i)',
  async (seed) => {
    const history = new History(seed)
    const workers = Array.from({ length: 8 }, () => history.work())
    for (let i = 0; i < 60; i++) await history.step()
    const ended = history.end(workers)
    for (let i = 0; i < 300 && !history.finished; i++) await history.clock.advance(500)
    expect(history.finished).toBe(true)
    await ended
    await history.clock.advance(150_000)
    expect(history.runtimes.map((runtime) => runtime.stats())).toEqual(history.runtimes.map(() => IDLE))
    expect(NAMES.map((name) => history.store.read(name).value)).toEqual([undefined, undefined])
    expect(history.clock.pendingTimers).toBeLessThan(history.runtimes.length * 3)
    expect(unhandled).toEqual([])
    expect(history.grants).toBeGreaterThan(5)
    expect(history.reentries).toBeGreaterThan(0)
    expect(history.overlaps).toBe(0)
    await Promise.all(history.runtimes.map((runtime) => runtime.close(0)))
  },
)

class History {
  readonly clock = new ManualClock()
  readonly store = new MemoryStore(this.clock)
  readonly runtimes: Runtime[] = []
  readonly random: () => number
  grants = 0
  reentries = 0
  overlaps = 0
  finished = false
  readonly #nesting: 'context' | 'within'
  readonly #engines: FaultyEngine[] = []
  readonly #open: Runtime[] = []
  readonly #closings: Promise<void>[] = []
  readonly #activeLeases = new Map<string, Set<Lease>>(NAMES.map((name) => [name, new Set()]))
  #stopped = false

  constructor(seed: number) {
    this.random = randomFrom(seed)
    this.#nesting = seed % 2 === 0 ? 'context' : 'within'
    for (let i = 0; i < 3; i++) this.#start(i)
  }

  /** Simulates half a second in which engines may fail, the machine may sleep and a process may restart. */
  async step(): Promise<void> {
    const { random } = this
    for (const engine of this.#engines) engine.faultRate = random() < 0.2 ? 1 : 0.1
    if (random() < 0.1) this.clock.sleepMachine(random() * 5_000)
    if (random() < 0.1) {
      const slot = Math.floor(random() * 3)
      this.#closings.push(this.#runtimeAt(slot).close(random() * 3_000))
      this.#start(slot)
    }
    await this.clock.advance(500)
    this.#checkExclusion()
  }

  /** Stops injecting faults and waits for the workers to finish. */
  async end(workers: readonly Promise<void>[]): Promise<void> {
    this.#stopped = true
    for (const engine of this.#engines) engine.faultRate = 0
    await Promise.all([...workers, ...this.#closings])
    this.finished = true
  }

  /** Runs one worker that acquires locks until the history ends. */
  async work(): Promise<void> {
    while (!this.#stopped) {
      const type = this.#pick(NAMES)
      const runtime = this.#runtimeAt(Math.floor(this.random() * 3))
      const lock = new PlainLeaseLock(runtime, { type, name: type, displayName: type }, type === 'lock')
      try {
        await this.#use(lock)
      } catch {
        await this.#sleep(5)
      }
    }
  }

  async #use(lock: PlainLeaseLock): Promise<void> {
    const options = this.#options()
    if (this.random() < 0.5) {
      await lock.using(options, (lease) => this.#hold(lock, lease, 0))
      return
    }
    const lease = this.random() < 0.5 ? await lock.acquire(options) : await lock.tryAcquire(options)
    if (lease === null) return this.#sleep(20)
    try {
      await lease.run(() => this.#hold(lock, lease, 0))
    } finally {
      await lease.release()
    }
  }

  async #hold(lock: PlainLeaseLock, lease: Lease, depth: number): Promise<void> {
    const { random } = this
    const within = this.#nesting === 'within' ? lease : undefined
    const nested = (options: AcquireOptions): Promise<unknown> =>
      lock.using({ ...options, within }, (inner) => this.#hold(lock, inner, depth + 1)).catch(() => undefined)
    const active = this.#activeLeases.get(lock.name)
    active?.add(lease)
    this.grants += 1
    if (lease.holdCount > 1) this.reentries += 1
    try {
      this.#checkExclusion()
      await this.#sleep(random() * 800)
      if (random() < 0.3) await lease.extend(100 + random() * 3_000)
      if (depth < 3 && random() < 0.5) await Promise.all([nested({}), nested({ waitTime: 500 })])
      if (depth < 3 && random() < 0.1) void nested({ waitTime: 300 })
      if (random() < 0.1) await lease.release()
      if (random() < 0.05) this.clock.block(random() * 4_000)
      this.#checkExclusion()
    } finally {
      active?.delete(lease)
    }
  }

  #options(): AcquireOptions {
    const { random } = this
    const maybe = (chance: number, rangeMs: number): number | undefined =>
      random() < chance ? 200 + random() * rangeMs : undefined
    const leaseTime = maybe(0.4, 4_000)
    const minHold = random() < 0.1 ? random() * (leaseTime ?? 1_000) : undefined
    const abort = new AbortController()
    if (random() < 0.2)
      this.clock.setTimer(() => {
        abort.abort(random() < 0.5 ? 'enough' : undefined)
      }, random() * 1_000)
    return {
      waitTime: maybe(0.5, 1_300),
      leaseTime,
      maxHold: maybe(0.2, 3_000),
      minHold,
      signal: abort.signal,
    }
  }

  /** Counts an overlap for each lock that two owners currently consider held. */
  #checkExclusion(): void {
    for (const leases of this.#activeLeases.values()) {
      const owners = new Set([...leases].filter((lease) => lease.held).map((lease) => lease.owner))
      if (owners.size > 1) this.overlaps += 1
    }
  }

  #start(slot: number): void {
    const engine = new FaultyEngine(this)
    const times = { lockWatchdogTimeout: 3_000, commandTimeout: 500, unavailableAfter: 2_000 }
    const runtime = new Runtime(
      engine,
      resolveHoldfastOptions({ ...times, clock: this.clock, nesting: this.#nesting }),
    )
    this.#engines.push(engine)
    this.#open[slot] = runtime
    this.runtimes.push(runtime)
  }

  #runtimeAt(slot: number): Runtime {
    const runtime = this.#open[slot]
    if (runtime === undefined) throw new Error(`no process ${String(slot)}`)
    return runtime
  }

  #pick<T>(all: readonly [T, T]): T {
    return all[this.random() < 0.5 ? 0 : 1]
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.clock.setTimer(resolve, ms))
  }
}

/**
 * An engine that randomly fails, drops replies, delays, duplicates, or executes after reporting a failure.
 */
class FaultyEngine extends MemoryEngine {
  /** Scales the probability of a fault; 0 disables faults. */
  faultRate = 0.1
  readonly #history: History

  constructor(history: History) {
    super(history.store)
    this.#history = history
  }

  override async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const { random, clock } = this.#history
    const roll = random() / this.faultRate
    const run = (): Promise<ReplyOf<O>> => super.execute(operation, newDelivery())
    delivery.sends += 1
    if (delivery.sends === 1) delivery.firstSentAtMs = clock.now()
    if (roll < 0.1) throw unavailableError('not-applied')
    if (roll < 0.2) {
      await run()
      throw unavailableError('unknown')
    }
    if (roll < 0.3) {
      void this.#randomDelay(8_000).then(run)
      throw unavailableError('unknown')
    }
    if (roll < 0.4) {
      await run()
      return new Promise(() => undefined)
    }
    if (roll < 0.5) void this.#randomDelay(8_000).then(run)
    if (roll < 0.7) await this.#randomDelay(400)
    const reply = await run()
    delivery.atMostOnce = roll >= 0.5 && delivery.sends === 1
    if (roll < 0.7) await this.#randomDelay(400)
    return reply
  }

  #randomDelay(ms: number): Promise<void> {
    const { random, clock } = this.#history
    return new Promise((resolve) => clock.setTimer(resolve, random() * ms))
  }
}

function unavailableError(outcome: 'unknown' | 'not-applied'): EngineError {
  return new EngineError('away', { kind: 'unavailable', outcome })
}

/** Mulberry32, a small seeded generator that gives the same sequence on every machine. */
function randomFrom(seed: number): () => number {
  let state = seed
  return () => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
