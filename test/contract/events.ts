import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { vi } from 'vitest'
import type { HoldfastEvents, WakeupEvent } from '../../src/index.ts'
import { LockQueue } from '../../src/lease/waiting/lock-queue.ts'
import { TrackedPromise } from './concurrency.ts'
import { addCleanup, type Environment } from './harness.ts'

/** Collects a channel's events for one lock until the test ends. */
export function collectEvents<N extends keyof HoldfastEvents>(channel: N, lock: string): HoldfastEvents[N][] {
  const collected: HoldfastEvents[N][] = []
  onEvent(channel, lock, (event) => collected.push(event))
  return collected
}

/** Calls the listener synchronously for each event about one lock, until the test ends. */
export function onEvent<N extends keyof HoldfastEvents>(
  channel: N,
  lock: string,
  listener: (event: HoldfastEvents[N]) => void,
): void {
  const filter = (message: unknown) => {
    const event = message as HoldfastEvents[N]
    if (event.lock === lock) listener(event)
  }
  subscribe(channel, filter)
  addCleanup(() => {
    unsubscribe(channel, filter)
  })
}

/** Starts a call that must wait, and resolves once it has published `acquire:wait`. */
export async function startWaiting<T>(
  env: Pick<Environment, 'until'>,
  lock: string,
  call: () => Promise<T>,
): Promise<TrackedPromise<T>> {
  const collected = collectEvents('holdfast:acquire:wait', lock)
  const waiter = new TrackedPromise(call())
  await env.until(() => collected.length > 0, 'the call is waiting')
  return waiter
}

/**
 * Resolves once a waiter has subscribed and finished the `resync` attempt that follows. An earlier release
 * would be found by that attempt instead of by a message. `attempt` must use the waiter's Holdfast, so that
 * its reply arrives after the reply to the `resync` attempt.
 */
export async function untilAsleep(
  env: Pick<Environment, 'until' | 'settled'>,
  wakeups: readonly WakeupEvent[],
  attempt: () => Promise<unknown>,
): Promise<void> {
  await env.until(() => wakeups.some(({ cause }) => cause === 'resync'), 'the waiter has subscribed')
  await env.settled(attempt())
}

/**
 * Resolves once the local queue of a lock reports that its waiter sleeps until a release. Call it right after
 * `acquire()`, with no `await` in between, and not in concurrent tests.
 */
export async function untilQueueSleeps(env: Pick<Environment, 'until'>, lock: string): Promise<void> {
  // The spy only finds the queue, which each type of lock keeps in a different place.
  using sleep = vi.spyOn(LockQueue.prototype, 'sleep')
  const queues = sleep.mock.contexts as readonly LockQueue[]
  await env.until(
    () => queues.some(({ target, isAsleep }) => target.displayName === lock && isAsleep),
    'the waiter sleeps',
  )
}

/** Collects Holdfast's process warnings that mention a lock, until the test ends. */
export function collectWarnings(lock: string): (Error & { readonly code?: string })[] {
  const collected: Error[] = []
  const listener = (warning: Error) => {
    if (warning.name === 'HoldfastWarning' && warning.message.includes(`'${lock}'`)) collected.push(warning)
  }
  process.on('warning', listener)
  addCleanup(() => {
    process.off('warning', listener)
  })
  return collected
}

/**
 * Runs a scenario that returns why its waiter last woke. On a store without messages, a poll that is sent just before an
 * expiry may be executed after it and get the lock. That shows nothing, so the scenario runs again, at most twice.
 */
export async function wakeupCauseIgnoringPolls(
  scenario: () => Promise<string | undefined>,
): Promise<string | undefined> {
  let cause = await scenario()
  for (let repeats = 0; repeats < 2 && cause === 'poll'; repeats++) cause = await scenario()
  return cause
}
