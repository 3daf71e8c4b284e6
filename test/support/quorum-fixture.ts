/** A lock over three servers whose engines a test directs. */
import { ManualClock } from '../../src/util/clock.js'
import { MemoryStore } from '../../src/stores/memory/store.js'
import { Runtime } from '../../src/lease/runtime.js'
import { createQuorumLock, RedLockImpl } from '../../src/locks/red-lock.js'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../src/options/options.js'
import { InterceptingEngine, type Interceptor } from './intercepting-engine.js'

/** What {@link quorumFixture} gives. */
export interface QuorumFixture {
  readonly clock: ManualClock
  readonly engines: readonly [InterceptingEngine, InterceptingEngine, InterceptingEngine]
  /** Of the first member, which the lock belongs to. */
  readonly runtime: Runtime
  readonly runtimes: readonly Runtime[]
  readonly red: RedLockImpl
  /** The same lock for another program. */
  readonly lockInOtherProcess: () => RedLockImpl
}

/** `separateServers`: each member has a server of its own; else all are one server, as in development. */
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

/** Grants whose answers come when nobody waits for a member any more. */
export function lateGrants(clock: ManualClock): Interceptor {
  return async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await sleepOn(clock, 600)
    return reply
  }
}

/** Waits on the clock that the test moves. */
export function sleepOn(clock: ManualClock, ms: number): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(resolve, ms)
  })
}
