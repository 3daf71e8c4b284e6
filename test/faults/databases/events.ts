import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { onTestFinished } from 'vitest'
import type { HoldfastEvents } from '../../../src/index.ts'

/** Records the events of a diagnostics channel until the test finishes. */
export function recordEvents<N extends keyof HoldfastEvents>(name: N): HoldfastEvents[N][] {
  const events: HoldfastEvents[N][] = []
  const listener = (event: unknown): void => {
    events.push(event as HoldfastEvents[N])
  }
  subscribe(name, listener)
  onTestFinished(() => void unsubscribe(name, listener))
  return events
}
