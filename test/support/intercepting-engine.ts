/** The memory engine with a stage manager: a test sees every operation and decides what becomes of it. */
import { MemoryEngine } from '../../src/stores/memory/engine.js'
import { MemoryStore } from '../../src/stores/memory/store.js'
import { EngineError, type Delivery } from '../../src/engine/engine.js'
import type { Operation, ReplyOf } from '../../src/engine/operations.js'
import { Runtime } from '../../src/lease/runtime.js'
import { PlainLeaseLock } from '../../src/locks/single-lock.js'
import { ManualClock } from '../../src/util/clock.js'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../src/options/options.js'

/** What becomes of one operation; `run` executes it. */
export type Interceptor = (
  operation: Operation,
  run: () => Promise<unknown>,
  delivery: Delivery,
) => Promise<unknown>

/** The memory engine, directed. */
export class InterceptingEngine extends MemoryEngine {
  /** Everything that was asked, in order. */
  readonly requests: Operation[] = []
  interceptor: Interceptor = (_operation, run) => run()
  /** Those who want to know of links that are back. */
  readonly reconnectListeners: Set<() => void> = new Set<() => void>()

  onReconnect(listener: () => void): () => void {
    this.reconnectListeners.add(listener)
    return () => {
      this.reconnectListeners.delete(listener)
    }
  }

  override async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    this.requests.push(operation)
    const run = (): Promise<ReplyOf<O>> => super.execute(operation, delivery)
    return (await this.interceptor(operation, run, delivery)) as ReplyOf<O>
  }
}

/** A runtime on a staged engine, and a clock that the test moves. */
export function runtimeFixture(options: HoldfastOptions = {}): RuntimeFixture {
  const clock = new ManualClock()
  const store = new MemoryStore(clock)
  const engine = new InterceptingEngine(store)
  const runtime = new Runtime(engine, resolveHoldfastOptions({ identity: false, ...options, clock }))
  return { clock, store, engine, runtime, lock: (name = 'x') => lockOn(runtime, name) }
}

/** What {@link runtimeFixture} gives. */
export interface RuntimeFixture {
  readonly clock: ManualClock
  readonly store: MemoryStore
  readonly engine: InterceptingEngine
  readonly runtime: Runtime
  readonly lock: (name?: string) => PlainLeaseLock
}

function lockOn(runtime: Runtime, name: string): PlainLeaseLock {
  return new PlainLeaseLock(runtime, { type: 'lock', name, displayName: name }, true)
}

/** Another runtime on the same store: somebody else's process. */
export function lockInOtherProcess({ store, clock }: RuntimeFixture): PlainLeaseLock {
  return lockOn(new Runtime(new MemoryEngine(store), resolveHoldfastOptions({ clock })), 'x')
}

/** The operation was sent, but no answer will come. */
export function neverReply(_operation: Operation, _run: unknown, delivery: Delivery): Promise<never> {
  delivery.sends += 1
  return new Promise(() => undefined)
}

/** There is no connection: nothing is sent. */
export function noConnection(): Promise<never> {
  return new Promise(() => undefined)
}

/** The engine does not serve. */
export function unavailable(outcome: 'unknown' | 'not-applied'): Promise<never> {
  return Promise.reject(new EngineError('away', { kind: 'unavailable', outcome }))
}

/** A promise and how it ended, so that a test can look without waiting. */
export function trackPromise<T>(promise: Promise<T>): { value?: T; error?: unknown; settled: boolean } {
  const seen: { value?: T; error?: unknown; settled: boolean } = { settled: false }
  promise.then(
    (value) => Object.assign(seen, { value, settled: true }),
    (error: unknown) => Object.assign(seen, { error, settled: true }),
  )
  return seen
}
