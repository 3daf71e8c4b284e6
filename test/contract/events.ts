import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { HoldfastEvents, WakeupEvent } from '../../src/index.js'
import { TrackedPromise } from './concurrency.js'
import { addCleanup, type Environment } from './harness.js'

/** Collects the events about one lock until the test is finished. */
export function collectEvents<N extends keyof HoldfastEvents>(channel: N, lock: string): HoldfastEvents[N][] {
  const collected: HoldfastEvents[N][] = []
  onEvent(channel, lock, (event) => collected.push(event))
  return collected
}

/** Calls back at every event about one lock, in the tick of the event, until the test is finished. */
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

/** Begins a call that has to wait. Resolves when it was told so. */
export async function startWaiting<T>(
  env: Pick<Environment, 'until'>,
  lock: string,
  call: () => Promise<T>,
): Promise<TrackedPromise<T>> {
  const collected = collectEvents('holdfast:acquire:wait', lock)
  const waiter = new TrackedPromise(call())
  await env.until(() => collected.length > 0, 'it is told to wait')
  return waiter
}

/**
 * Resolves when a waiter sleeps until it gets a message: it listens, and has looked once more since then. A release
 * before that is found by the look, whose cause is `resync`. `attempt` is one that the waiter's own Holdfast makes: it
 * is answered after the look.
 */
export async function untilAsleep(
  env: Pick<Environment, 'until' | 'settled'>,
  wakeups: readonly WakeupEvent[],
  attempt: () => Promise<unknown>,
): Promise<void> {
  await env.until(() => wakeups.some(({ cause }) => cause === 'resync'), 'it listens')
  await env.settled(attempt())
}

/** Collects process warnings of Holdfast that mention a lock, until the test is finished. */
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
