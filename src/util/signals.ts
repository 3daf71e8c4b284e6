import { setMaxListeners } from 'node:events'

/** Disables Node's warning of a listener leak for this signal. */
export function allowManyListeners(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal)
  } catch {
    // Node refuses the signals of jsdom and of polyfills, which have no such warning.
  }
}
