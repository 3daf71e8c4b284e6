import { isError } from '../../../../util/errors.js'
import { replyCode } from '../errors.js'
import type { NodeRedisSentinel, SendOptions } from './client.js'

const NO_MAPPING = { typeMapping: undefined } as const

/**
 * Sends a command to the primary behind Sentinels, once. By itself the client sends again what was under way when a link
 * dropped, though it may have been executed.
 */
export function sendOnce(sentinel: NodeRedisSentinel, args: readonly string[]): Promise<unknown> {
  if (sentinel._execute === undefined) return sendOnceWithSignal(sentinel, args)
  let failure: Error | undefined
  return sentinel._execute(false, async (primary) => {
    if (failure !== undefined) throw failure
    try {
      return await primary.sendCommand(args, NO_MAPPING)
    } catch (error) {
      // A replica executes nothing.
      if (replyCode(error) !== 'READONLY') failure = asError(error)
      throw error
    }
  })
}

/** Sends a command at most once where the client does not hand its connection over: here a replica's answer counts as an unknown outcome, too. */
async function sendOnceWithSignal(
  sentinel: Pick<NodeRedisSentinel, 'sendCommand'>,
  args: readonly string[],
): Promise<unknown> {
  const attempt = new SingleAttempt()
  try {
    return await sentinel.sendCommand(false, args, attempt.options)
  } catch (error) {
    // The library's own words would say that nothing was sent.
    throw attempt.retryPrevented ? new Error('The link to the primary was lost before the answer') : error
  }
}

/**
 * Options that let a command out once, where the client would try again by itself: before each attempt it asks the signal
 * whether the command is still wanted, and it listens to the signal of one that it has taken.
 */
export class SingleAttempt {
  readonly options: SendOptions
  /** The client would have sent it again. */
  retryPrevented = false
  #queued = false

  constructor() {
    const isQueued = (): boolean => {
      this.retryPrevented ||= this.#queued
      return this.#queued
    }
    const markQueued = (): void => {
      this.#queued = true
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
