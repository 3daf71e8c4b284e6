/** A lock over three servers whose engines a test directs. */
import { ManualClock } from '../../src/util/clock.js'
import { MemoryStore } from '../../src/stores/memory/store.js'
import { Runtime } from '../../src/lease/runtime.js'
import { createQuorumLock, RedLockImpl } from '../../src/locks/red-lock.js'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../src/options/options.js'
import { StagedEngine, type Direction } from './staged-engine.js'

/** What {@link stageQuorum} gives. */
export interface StagedQuorum {
  readonly clock: ManualClock
  readonly engines: readonly [StagedEngine, StagedEngine, StagedEngine]
  /** Of the first member, which the lock belongs to. */
  readonly runtime: Runtime
  readonly runtimes: readonly Runtime[]
  readonly red: RedLockImpl
  /** The same lock for another program. */
  readonly others: () => RedLockImpl
}

/** `apart`: each member has a server of its own; else all are one server, as in development. */
export function stageQuorum({
  apart = false,
  ...options
}: HoldfastOptions & { apart?: boolean } = {}): StagedQuorum {
  const clock = new ManualClock()
  const only = new MemoryStore(clock)
  const stores = [only, apart ? new MemoryStore(clock) : only, apart ? new MemoryStore(clock) : only] as const
  const [first, second, third] = stores
  const engines = [new StagedEngine(first), new StagedEngine(second), new StagedEngine(third)] as const
  const open = (all: readonly StagedEngine[]): Pick<StagedQuorum, 'runtime' | 'runtimes' | 'red'> => {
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
    others: () => open(stores.map((store) => new StagedEngine(store))).red,
  }
}

/** Grants whose answers come when nobody waits for a member any more. */
export function lateGrants(clock: ManualClock): Direction {
  return async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await after(clock, 600)
    return reply
  }
}

/** Waits on the clock that the test moves. */
export function after(clock: ManualClock, ms: number): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(resolve, ms)
  })
}
