/** The calls that a holder makes for the lock that it holds. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AcquireOptions, Lease } from '../../../src/index.ts'
import { Operation } from './calls.ts'
import type { Lock } from './lease-workload.ts'

const WAIT_MS = 5_000

/** Re-enters a lease once, or twice at the same time. A writer may enter as a reader. */
export async function nest(
  outer: Operation,
  lock: Lock,
  lease: Lease,
  options: AcquireOptions,
): Promise<void> {
  const { run, worker, plan, call } = outer
  const isDowngrade = plan.object === 'readWriteLock' && plan.isLarge && plan.pick('downgrade', [true, false])
  const innerLock = isDowngrade ? worker.holdfast.readWriteLock(plan.object).read : lock
  const acquire = (within?: Lease) => innerLock.acquire({ ...options, waitTime: WAIT_MS, within })
  const ways = [() => acquire(lease), () => lease.run(() => acquire())]
  // A call in the context of a lost lease would be no nested call.
  if (plan.using && run.scenario.options.nesting === 'context' && lease.held) ways.push(() => acquire())
  const enter = async (way: () => Promise<Lease>) => {
    const operation = new Operation(run, worker, { ...plan, waitTimeMs: WAIT_MS }, call.claim, call)
    operation.expectsLoss = outer.expectsLoss
    await operation.perform(`nest in call ${call.id}${isDowngrade ? ' as a reader' : ''}`, async () => {
      const inner = await way()
      const hold = operation.granted(inner)
      await sleep(1 + 5 * plan.fraction)
      operation.released(hold, await inner.release())
    })
  }
  const count = plan.pick('nested calls', [1, 1, 2])
  await Promise.all(Array.from({ length: count }, (_, i) => enter(plan.pick(`way ${i}`, ways))))
  const storedCount = await lock.holdCount?.(lease.owner)
  if (storedCount !== undefined && lease.held && storedCount !== lease.holdCount)
    outer.reportUnlessDisturbed(
      'count',
      `left the count ${storedCount} in the store instead of ${lease.holdCount}`,
    )
}

/** Awaits a call that could end only after the callback that awaits it. The signal ends it if nothing else does. */
export async function waitForItself(
  outer: Operation,
  lease: { readonly held: boolean },
  makeCall: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  if (!lease.held) return
  outer.log('waits for itself')
  try {
    await makeCall(AbortSignal.timeout(WAIT_MS))
    if (isHeld(lease)) outer.report('self-wait', 'got its own lock again')
  } catch (error) {
    const isRejected = (error as { code?: unknown }).code === 'HOLDFAST_SELF_HELD'
    outer.log(`the wait for itself failed with ${String(error)}`)
    if (!isRejected && isHeld(lease) && !outer.worker.isClosing)
      outer.report('self-wait', `waited for itself, and got ${String(error)}`)
  }
}

/** `held` changes with time, which the compiler does not know. */
const isHeld = ({ held }: { readonly held: boolean }): boolean => held
