/** Runs a process that holds many locks on Redis. */
import type { RedisServer } from '../../test/support/server.ts'
import type { Contender } from '../contenders/index.mjs'
import { Worker } from './processes.ts'
import { sum } from './statistics.ts'
import { verify } from './verify.mjs'

/** Locks are renewed every third of their TTL, so this gives one renewal per second. */
export const TTL_MS = 3_000

export interface RenewalCost {
  /** Commands per second. */
  readonly commands: number
  /** The share of a core. */
  readonly cpu: number
  readonly delayMs: number
}

export function lockNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => `held:${i}`)
}

/** Starts a process that holds `count` locks until it is disposed of. */
export async function holdLocks(
  contender: Contender,
  url: string,
  { count, ttlMs = TTL_MS }: { readonly count: number; readonly ttlMs?: number },
): Promise<Worker> {
  // The process would otherwise print a warning for every lost lease.
  const holder = new Worker(['--no-warnings'])
  try {
    await holder.call('held', 'hold', { contender, url, ttlMs, names: lockNames(count) })
    return holder
  } catch (error) {
    await holder[Symbol.asyncDispose]()
    throw error
  }
}

/** Measures what renewals cost the holder. Takes three TTLs. */
export async function measureRenewals(holder: Worker): Promise<RenewalCost> {
  return (await holder.call('held', 'measureRenewals', { ms: TTL_MS })) as RenewalCost
}

/** Verifies that no lock was lost, which would make renewals look cheaper. */
export async function verifyHeld(nodes: readonly RedisServer[], count: number): Promise<void> {
  const keys = (await Promise.all(nodes.map((node) => node.send('KEYS', '*held:*')))) as string[][]
  const heldCount = sum(keys.map((names) => names.filter((name) => /^(mutex:)?held:\d+$/.test(name)).length))
  verify(heldCount === count, `${count} locks should be held, but ${heldCount} are`)
}
