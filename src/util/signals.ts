import { setMaxListeners } from 'node:events'

/** Disables Node's warning of a listener leak for this signal. */
export function allowManyListeners(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal)
  } catch {
    // Node refuses the signals of jsdom and of polyfills, which have no such warning.
  }
}

/**
 * Like `AbortSignal.any`, whose result Node 20 never frees while it has a listener, even after it has aborted. The
 * sources keep this signal until one of them aborts. If several have, the first in the list gives the reason.
 */
export function anySignal(sources: readonly AbortSignal[]): AbortSignal {
  const controller = new AbortController()
  const follow = (): void => {
    const abortedSource = sources.find(({ aborted }) => aborted)
    if (abortedSource === undefined) return
    for (const source of sources) source.removeEventListener('abort', follow)
    controller.abort(abortedSource.reason)
  }
  for (const source of sources) source.addEventListener('abort', follow)
  follow()
  return controller.signal
}
