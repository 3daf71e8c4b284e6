import { systemClock } from '../util/clock.js'
import { abandon, newDelivery, type Delivery } from '../engine/delivery.js'
import { createAdapter } from '../stores/redis/clients/detect.js'
import { type ClientAdapter, passThroughRun, AdapterError } from '../stores/redis/clients/adapter.js'
import { guardAccess, type GuardAccessReply } from '../stores/redis/scripts.js'
import { StaleTokenError, UnavailableError, WrongTypeError } from '../errors.js'
import { describeValue } from '../util/errors.js'
import { checkDuration, rejectUnknownKeys } from '../options/option-checks.js'
import { checkResource, checkToken } from './token-floor.js'

/** Settings of a `RedisGuard`. */
export interface RedisGuardOptions {
  /** Bounds every command, in milliseconds. 1…2^53−1. @defaultValue 3 000 */
  readonly commandTimeout?: number | undefined
}

/** One value that only the newest holder of a lock can read and write. */
export interface GuardedValue {
  /** The name, as it was given. */
  readonly key: string
  /** Reads the value, and shuts out every lower token from then on; null: there is none. @throws StaleTokenError, UnavailableError, WrongTypeError */
  read(token: number): Promise<string | null>
  /** Writes the value. @throws StaleTokenError, UnavailableError (with outcome `unknown` it may have been written), WrongTypeError */
  write(token: number, value: string): Promise<void>
  /** Removes the value; the floor stays. @throws as `write` */
  remove(token: number): Promise<void>
}

type AccessKind = 'read' | 'write' | 'remove'

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof RedisGuardOptions>(['commandTimeout'])

/**
 * Values in Redis or Valkey that refuse a stale holder: each is a hash with the value and the highest token seen, and
 * one script per access compares and raises it, on reads too. It need not be the server that the lock is on.
 */
export class RedisGuard implements AsyncDisposable {
  readonly #adapter: ClientAdapter
  readonly #timeoutMs: number

  /** On a client of yours: ioredis 5 or 6, node-redis 5 or 6, valkey-glide 2. No I/O; the client stays yours. @throws TypeError or RangeError */
  constructor(client: object, options: RedisGuardOptions = {}) {
    rejectUnknownKeys(options, OPTION_NAMES, 'RedisGuard options')
    this.#timeoutMs =
      checkDuration(options.commandTimeout, 'commandTimeout', { min: 1, max: Number.MAX_SAFE_INTEGER }) ??
      3_000
    this.#adapter = createAdapter(client)
    this.close = this.close.bind(this)
  }

  /** The guarded value under this key, which must not be the name of a lock as well. Cheap. @throws TypeError or RangeError for a bad name */
  value(key: string): GuardedValue {
    checkResource(key)
    return {
      key,
      read: async (token) => (await this.#access(key, token, { step: 'read' })).values[0] ?? null,
      write: async (token, value) => {
        await this.#access(key, token, { step: 'write', value: checkValue(value) })
      },
      remove: async (token) => {
        await this.#access(key, token, { step: 'remove' })
      },
    }
  }

  /** Closes the connection that it opened itself, if there is one. Never rejects. */
  async close(): Promise<void> {
    await this.#adapter.close()
  }

  /** `close()`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #access(
    key: string,
    token: number,
    { step, value = '' }: { readonly step: AccessKind; readonly value?: string },
  ): Promise<Extract<GuardAccessReply, { readonly outcome: 'passed' }>> {
    const guarded = this.#adapter.keyPrefix + key
    const reply = await this.#runWithTimeout({ guarded, token: checkToken(token), step, value })
    switch (reply.outcome) {
      case 'passed':
        return reply
      case 'stale':
        throw new StaleTokenError(key, token, Number(reply.floor))
      case 'foreign':
        throw new WrongTypeError(key, guarded, 'a guarded value')
    }
  }

  async #runWithTimeout(args: Parameters<typeof guardAccess.encode>[0]): Promise<GuardAccessReply> {
    const delivery = newDelivery()
    let cancelTimer = (): void => undefined
    const timeout = new Promise<never>((_, reject) => {
      const timer = systemClock.setTimer(
        () => {
          abandon(delivery)
          reject(
            new UnavailableError('The guard got no answer in time', undefined, {
              outcome: outcomeOf(delivery),
            }),
          )
        },
        this.#timeoutMs,
        true,
      )
      cancelTimer = () => {
        timer.cancel()
      }
    })
    try {
      return await Promise.race([this.#execute(args, delivery, timeout), timeout])
    } catch (error) {
      return translateFailure(error)
    } finally {
      cancelTimer()
    }
  }

  async #execute(
    args: Parameters<typeof guardAccess.encode>[0],
    delivery: Delivery,
    timeout: Promise<never>,
  ): Promise<GuardAccessReply> {
    while (this.#adapter.readiness === 'waiting') await this.#waitUntilReady(timeout)
    const { readiness } = this.#adapter
    if (readiness !== 'ready')
      throw new UnavailableError(`The client of the guard cannot take commands: ${readiness}`, undefined, {
        outcome: 'not-applied',
      })
    const { keys, args: values } = guardAccess.encode(args)
    return guardAccess.decode(
      await this.#adapter.run({ script: guardAccess.script, keys, args: values }, passThroughRun(delivery)),
    )
  }

  /** Nothing is left in the client's offline queue. */
  async #waitUntilReady(timeout: Promise<never>): Promise<void> {
    let removeListener = (): void => undefined
    const ready = new Promise<void>((resolve) => {
      removeListener = this.#adapter.onceReady(resolve)
    })
    try {
      await Promise.race([ready, timeout])
    } finally {
      removeListener()
    }
  }
}

function outcomeOf({ sends }: Delivery): 'unknown' | 'not-applied' {
  return sends > 0 ? 'unknown' : 'not-applied'
}

/** @throws UnavailableError, unless the key has another type */
function translateFailure(error: unknown): GuardAccessReply {
  if (!(error instanceof AdapterError)) throw error
  if (error.kind === 'wrong-type') return { outcome: 'foreign' }
  const { message, outcome, cause = error } = error
  throw new UnavailableError(`The guard: ${message}`, undefined, { outcome, cause })
}

function checkValue(value: unknown): string {
  if (typeof value === 'string' && value.isWellFormed()) return value
  throw new TypeError(`The value must be a valid string, but is ${describeValue(value)}`)
}
