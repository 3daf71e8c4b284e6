import { isError } from '../../../../util/errors.js'
import { replyCode } from '../errors.js'
import type { NodeRedisSentinel, SendOptions } from './client.js'

const NO_MAPPING = { typeMapping: undefined } as const

/**
 * Sends a command through a Sentinel client at most once. By default the client resends commands that were in
 * flight when the connection dropped, even though they may have been executed.
 */
export function sendOnce(sentinel: NodeRedisSentinel, args: readonly string[]): Promise<unknown> {
  if (sentinel._execute === undefined) return sendOnceWithSignal(sentinel, args)
  let failure: Error | undefined
  return sentinel._execute(false, async (primary) => {
    if (failure !== undefined) throw failure
    try {
      return await primary.sendCommand(args, NO_MAPPING)
    } catch (error) {
      // A retry after READONLY is safe, because the replica did not execute the command.
      if (replyCode(error) !== 'READONLY') failure = asError(error)
      throw error
    }
  })
}

/**
 * Sends a command at most once through a Sentinel client that lacks the internal `_execute` method. This
 * fallback cannot see why an attempt failed, so even a READONLY reply is reported as an unknown outcome.
 */
async function sendOnceWithSignal(
  sentinel: Pick<NodeRedisSentinel, 'sendCommand'>,
  args: readonly string[],
): Promise<unknown> {
  const attempt = new SingleAttempt()
  try {
    return await sentinel.sendCommand(false, args, attempt.options)
  } catch (error) {
    // The library's abort error would wrongly imply that nothing was sent.
    throw attempt.retryPrevented
      ? new Error('The connection to the primary was lost before the reply arrived')
      : error
  }
}

/**
 * Provides command options that stop node-redis from sending a command a second time. The options contain an
 * imitation `AbortSignal`. node-redis calls its `addEventListener` when it queues the command, and from then
 * on the signal reports `aborted`. node-redis checks `aborted` before each attempt, so it makes no second
 * one.
 */
export class SingleAttempt {
  readonly options: SendOptions
  /** Whether the client tried to send the command a second time. */
  retryPrevented = false
  #wasQueued = false

  constructor() {
    const isQueued = (): boolean => {
      this.retryPrevented ||= this.#wasQueued
      return this.#wasQueued
    }
    const markQueued = (): void => {
      this.#wasQueued = true
    }
    const abortSignal = Object.defineProperties(new AbortController().signal, {
      aborted: { get: isQueued },
      addEventListener: { value: markQueued },
      removeEventListener: { value: () => undefined },
    })
    this.options = { ...NO_MAPPING, abortSignal }
  }
}

function asError(error: unknown): Error {
  return isError(error) ? error : new Error(String(error))
}
