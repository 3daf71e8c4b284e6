/** Raises the TTL of one lease at its holder's request. The watchdog sends all other renewals. */
import { newDelivery } from '../../engine/engine.ts'
import type { RenewReply } from '../../engine/operations.ts'
import { waitAtMost } from '../../util/timeouts.ts'
import { isRetryable, toUnavailableError } from '../commands/failures.ts'
import { retry } from '../commands/retry.ts'
import { typeOf } from '../targets/target.ts'
import { wallOffset } from './deadline.ts'
import type { HoldRuntime } from './hold-runtime.ts'
import type { Hold } from './hold.ts'

/** The parts of a lease that extending uses. */
interface ExtendableLease {
  readonly hold: Hold
  readonly lock: string
  assertLive(): void
}

/**
 * Makes the lease last at least `minTtlMs`. Retries for `commandTimeout`, but not beyond the lease's deadline. Call it in
 * the hold's queue of commands.
 * @throws the errors of `Lease.extend`
 */
export async function raiseTtl(
  runtime: HoldRuntime,
  lease: ExtendableLease,
  minTtlMs: number,
): Promise<void> {
  const { commands, clock, watchdog } = runtime
  const { hold } = lease
  if (hold.cancelLateUpdate !== undefined) await hold.cancelLateUpdate().finally(() => lease.assertLive())
  const ttlMs = hold.deadline.ttlToRequest(minTtlMs)
  const expiresAtMs = hold.deadline.atMs
  const { target, owner } = hold
  const operation = hold.withdrawBinding(typeOf(target).renew([{ name: target.name, owner }], ttlMs))
  const attempt = async (deadlineMs: number): Promise<void> => {
    const delivery = newDelivery()
    const renewal = { issuedAtMs: clock.now(), wallOffsetMs: wallOffset(clock), ttlMs }
    const onLate = (reply: RenewReply): void => {
      watchdog.handleLateReply([hold], reply, { ...renewal, delivery })
    }
    const options = {
      deadlineMs: Math.min(deadlineMs, expiresAtMs),
      stepLimitMs: expiresAtMs,
      keepAlive: true,
      onLate,
    }
    const { results, grantedTtlMs } = await commands.send(operation, delivery, options)
    if (results[0] !== 'renewed') hold.markOwnerMissing()
    else hold.acknowledge({ ...renewal, sentAtMs: delivery.firstSentAtMs, grantedTtlMs })
    lease.assertLive()
  }
  const shouldRetry = (error: unknown, retryAtMs: number): boolean => {
    lease.assertLive()
    return isRetryable(error) && retryAtMs < expiresAtMs
  }
  try {
    const deadlineMs = clock.now() + commands.timeoutMs
    await retry(commands, { attempt, deadlineMs, shouldRetry, keepAlive: true })
  } catch (error) {
    lease.assertLive()
    throw toUnavailableError(error, lease.lock, typeOf(target).noun)
  }
}

/**
 * Raises the stored TTL to a `minHold`, because only the TTL keeps that after a crash. The deadline stays, so that the
 * holder gives up as soon as any other. Never rejects: an unanswered command may have been applied, so the work must run.
 */
export async function storeMinHold(runtime: HoldRuntime, hold: Hold, ttlMs: number): Promise<boolean> {
  const { commands, clock, compensations } = runtime
  const { target, owner } = hold
  hold.minHoldTtlMs = Math.max(hold.minHoldTtlMs, ttlMs)
  const operation = typeOf(target).renew([{ name: target.name, owner }], ttlMs)
  let isAnswered = false
  const stored = commands.query(operation, target.displayName).then(
    () => (isAnswered = true),
    () => compensations.abandon(operation, hold.remainingMs),
  )
  await waitAtMost(hold.remainingMs / 3, stored, { clock, keepAlive: true })
  return isAnswered
}
