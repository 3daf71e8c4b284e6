/**
 * A memory engine that lets a test observe and intercept every operation, and a runtime fixture built on it.
 */
import { MemoryEngine } from '../../src/stores/memory/engine.ts'
import { MemoryStore } from '../../src/stores/memory/store.ts'
import { EngineError, type Delivery } from '../../src/engine/engine.ts'
import type { Operation, ReplyOf } from '../../src/engine/operations.ts'
import { Runtime } from '../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../src/locks/single-lock.ts'
import { ManualClock } from '../../src/util/clock.ts'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../src/options/options.ts'

/** Decides the outcome of an operation. Calling `run` executes it on the memory store. */
export type Interceptor = (
  operation: Operation,
  run: () => Promise<unknown>,
  delivery: Delivery,
) => Promise<unknown>

/** A memory engine that passes every operation through `interceptor`. */
export class InterceptingEngine extends MemoryEngine {
  /** All operations requested so far, in order. */
  readonly requests: Operation[] = []
  interceptor: Interceptor = (_operation, run) => run()
  /** The `onReconnect` listeners, which a test calls to simulate a reconnect. */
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

/** Creates a runtime with an intercepting engine and a manual clock. */
export function runtimeFixture(options: HoldfastOptions = {}): RuntimeFixture {
  const clock = options.clock instanceof ManualClock ? options.clock : new ManualClock()
  const store = new MemoryStore(clock)
  const engine = new InterceptingEngine(store)
  const runtime = new Runtime(engine, resolveHoldfastOptions({ identity: false, ...options, clock }))
  return { clock, store, engine, runtime, lock: (name = 'x') => lockOn(runtime, name) }
}

/** The result of {@link runtimeFixture}. */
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

/** Returns lock `x` of a second runtime on the same store, which simulates another process. */
export function lockInOtherProcess({ store, clock }: RuntimeFixture): PlainLeaseLock {
  return lockOn(new Runtime(new MemoryEngine(store), resolveHoldfastOptions({ clock })), 'x')
}

/** An interceptor for an operation that is sent but never answered. */
export function neverReply(_operation: Operation, _run: unknown, delivery: Delivery): Promise<never> {
  delivery.sends += 1
  return new Promise(() => undefined)
}

/** An interceptor for an operation that is never sent because there is no connection. */
export function noConnection(): Promise<never> {
  return new Promise(() => undefined)
}

/** Rejects with an `unavailable` engine error that has the given outcome. */
export function unavailable(outcome: 'unknown' | 'not-applied'): Promise<never> {
  return Promise.reject(new EngineError('away', { kind: 'unavailable', outcome }))
}

/** Records how a promise settles, so that a test can inspect it synchronously. */
export function trackPromise<T>(promise: Promise<T>): { value?: T; error?: unknown; settled: boolean } {
  const seen: { value?: T; error?: unknown; settled: boolean } = { settled: false }
  promise.then(
    (value) => Object.assign(seen, { value, settled: true }),
    (error: unknown) => Object.assign(seen, { error, settled: true }),
  )
  return seen
}
