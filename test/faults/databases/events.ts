import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { onTestFinished } from 'vitest'
import type { HoldfastEvents } from '../../../src/index.js'

/** Records the events of a diagnostics channel until the test finishes. */
export function hear<N extends keyof HoldfastEvents>(name: N): HoldfastEvents[N][] {
  const heard: HoldfastEvents[N][] = []
  const listener = (event: unknown): void => {
    heard.push(event as HoldfastEvents[N])
  }
  subscribe(name, listener)
  onTestFinished(() => void unsubscribe(name, listener))
  return heard
}
