import { once } from 'node:events'
import { exitBySignal } from './exit.ts'

/** The signals that end a wait. */
export const INTERRUPT_SIGNALS = [
  'SIGINT',
  'SIGTERM',
  'SIGHUP',
  'SIGQUIT',
  'SIGALRM',
  'SIGABRT',
  'SIGPWR',
] as const

/**
 * Runs `work` with an AbortSignal that aborts when the process receives one of `INTERRUPT_SIGNALS`. The abort
 * reason is an `Exit` error with the exit code for the received signal.
 */
export async function interruptible<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController()
  const abort = (signal: NodeJS.Signals): void => {
    controller.abort(exitBySignal(signal))
  }
  for (const signal of INTERRUPT_SIGNALS) process.on(signal, abort)
  try {
    return await work(controller.signal)
  } finally {
    for (const signal of INTERRUPT_SIGNALS) process.off(signal, abort)
  }
}

/** Awaits a call that has no abort support of its own. @throws the signal's reason as soon as it aborts */
export async function unlessAborted<T>(signal: AbortSignal, call: Promise<T>): Promise<T> {
  await Promise.race([call, signal.aborted || once(signal, 'abort')])
  signal.throwIfAborted()
  return call
}
