import type { GlideConnection } from './dedicated-connection.js'
import type { WaitConnection } from '../shared/wait-pool.js'
import type { RawReply, Readiness, ScriptCall } from '../adapter.js'
import { normalise } from '../replies.js'

/** A dedicated connection for scripts followed by WAIT, with the settings of a valkey-glide client. */
export class GlideWaitConnection implements WaitConnection {
  readonly cluster: boolean
  readonly connectionGeneration = 0
  readonly now: () => number
  readonly ready: Promise<unknown>
  readonly #connection: GlideConnection

  constructor(connection: GlideConnection, cluster: boolean, now: () => number) {
    this.cluster = cluster
    this.now = now
    this.#connection = connection
    this.ready = connection.ready
  }

  get readiness(): Readiness {
    return this.#connection.isOpen ? 'ready' : 'closed'
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.command(['EVALSHA', script.sha, String(keys.length), ...keys, ...args])
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.command(['EVAL', script.source, String(keys.length), ...keys, ...args])
  }

  command(args: readonly string[]): Promise<unknown> {
    return this.#connection.command(args)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  /** Closes the connection after a READONLY reply. The next connection then looks up the current primary. */
  onReadonly(): void {
    this.close()
  }

  close(): void {
    this.#connection.close()
  }
}
