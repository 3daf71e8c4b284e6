/** The resource that the locks protect. It lives on a separate Redis server that no fault affects. */
import { RespConnection } from '../../test/support/resp-connection.ts'
import type { Value } from '../../test/support/resp.ts'

const REMOVE_CANARY_SCRIPT = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`

/**
 * Stores a value for each lock, and a marker (the canary) that names the call inside the critical section.
 * After a connection failure, pending commands reject and the next command reconnects.
 */
export class ResourceStore {
  readonly #port: number
  #connection: Promise<RespConnection> | undefined

  constructor(port: number) {
    this.#port = port
  }

  /**
   * Marks `call` as being inside the lock's critical section. Returns the ID of the call whose marker (the
   * canary) was still set, or null if there was no marker.
   */
  async enter(lock: string, call: string): Promise<string | null> {
    return toStringOrNull(await this.#send('SET', `canary:${lock}`, call, 'GET'))
  }

  /**
   * Removes the marker (the canary) that `enter` set, unless another call has replaced it. Returns whether
   * the marker was removed.
   */
  async leave(lock: string, call: string): Promise<boolean> {
    return (await this.#send('EVAL', REMOVE_CANARY_SCRIPT, 1, `canary:${lock}`, call)) === 1
  }

  /** Reads the value that the lock protects. The value is the ID of the call that last wrote it. */
  async read(lock: string): Promise<string> {
    return toStringOrNull(await this.#send('GET', `last:${lock}`)) ?? ''
  }

  async write(lock: string, call: string): Promise<void> {
    await this.#send('SET', `last:${lock}`, call)
  }

  close(): void {
    this.#connection?.then(
      (connection) => {
        connection.close()
      },
      () => undefined,
    )
  }

  async #send(...command: readonly (string | number)[]): Promise<Value> {
    const connectionPromise = (this.#connection ??= RespConnection.open(this.#port))
    try {
      return await (await connectionPromise).send(...command)
    } catch (error) {
      if (this.#connection === connectionPromise) {
        this.close()
        this.#connection = undefined
      }
      throw error
    }
  }
}

function toStringOrNull(value: Value): string | null {
  return typeof value === 'string' ? value : null
}
