/** A quorum lock over three intercepting engines. */
import { ManualClock } from '../../src/util/clock.ts'
import { MemoryStore } from '../../src/stores/memory/store.ts'
import { Runtime } from '../../src/lease/runtime.ts'
import { createQuorumLock, RedLockImpl } from '../../src/locks/red-lock.ts'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../src/options/options.ts'
import { InterceptingEngine, type Interceptor } from './intercepting-engine.ts'

/** The result of {@link quorumFixture}. */
export interface QuorumFixture {
  readonly clock: ManualClock
  readonly engines: readonly [InterceptingEngine, InterceptingEngine, InterceptingEngine]
  /** The runtime of the first member, which owns the lock object. */
  readonly runtime: Runtime
  readonly runtimes: readonly Runtime[]
  readonly red: RedLockImpl
  /** Returns the same lock as another process would see it. */
  readonly lockInOtherProcess: () => RedLockImpl
}

/** Creates a three-member RedLock. The members share one store unless `separateServers` is set. */
export function quorumFixture({
  separateServers = false,
  ...options
}: HoldfastOptions & { separateServers?: boolean } = {}): QuorumFixture {
  const clock = new ManualClock()
  const only = new MemoryStore(clock)
  const stores = [
    only,
    separateServers ? new MemoryStore(clock) : only,
    separateServers ? new MemoryStore(clock) : only,
  ] as const
  const [first, second, third] = stores
  const engines = [
    new InterceptingEngine(first),
    new InterceptingEngine(second),
    new InterceptingEngine(third),
  ] as const
  const open = (all: readonly InterceptingEngine[]): Pick<QuorumFixture, 'runtime' | 'runtimes' | 'red'> => {
    const runtimes = all.map(
      (one) => new Runtime(one, resolveHoldfastOptions({ identity: false, ...options, clock })),
    )
    const members = runtimes.map((runtime) => ({
      runtime,
      target: { type: 'lock', name: 'x', displayName: 'x' } as const,
    }))
    const [runtime] = runtimes
    if (runtime === undefined) throw new Error('there is no member')
    return { runtime, runtimes, red: new RedLockImpl(runtime, createQuorumLock('x', members, {})) }
  }
  return {
    clock,
    engines,
    ...open(engines),
    lockInOtherProcess: () => open(stores.map((store) => new InterceptingEngine(store))).red,
  }
}

/**
 * Returns an interceptor that delays acquire replies until the quorum lock has stopped waiting for the
 * member.
 */
export function lateGrants(clock: ManualClock): Interceptor {
  return async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await sleepOn(clock, 600)
    return reply
  }
}

/** Sleeps on a manual clock. */
export function sleepOn(clock: ManualClock, ms: number): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(resolve, ms)
  })
}
