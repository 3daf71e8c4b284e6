import type { RawReply, Readiness, ScriptCall, ServerLink } from '../adapter.js'
import { hostAndPort, normalise } from '../replies.js'
import type { WaitLink, WaitLinkSource } from '../shared/wait-pool.js'
import type { IoredisClient } from './client.js'
import { duplicateTo, ONE_LINK, openOwn } from './dedicated-connection.js'
import { ioredisPrimaries } from './topology.js'

/** Makes connections with the settings of the user's client. */
export function ioredisWaitLinks(client: IoredisClient, now: () => number): WaitLinkSource {
  return {
    ...ioredisPrimaries(client),
    open: (address) => new IoredisWaitLink(client, () => openTo(client, address), now),
  }
}

/** A connection of our own to any server. */
export function ioredisLink(client: IoredisClient, address: string, now: () => number): ServerLink {
  return new IoredisWaitLink(client, () => openAt(client, address), now)
}

class IoredisWaitLink implements WaitLink {
  readonly cluster: boolean
  readonly epoch = 0
  readonly now: () => number
  readonly ready: Promise<unknown>
  readonly #client: IoredisClient

  constructor({ isCluster }: IoredisClient, open: () => IoredisClient, now: () => number) {
    this.cluster = isCluster === true
    this.now = now
    this.#client = open()
    this.ready = openOwn(this.#client)
  }

  get readiness(): Readiness {
    return this.#client.status === 'ready' && this.#client.stream?.writable !== false ? 'ready' : 'closed'
  }

  evalsha({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#client.evalsha(script.sha, keys.length, keys, args)
  }

  evaluate({ script, keys, args }: ScriptCall): Promise<unknown> {
    return this.#client.eval(script.source, keys.length, keys, args)
  }

  command([name = '', ...args]: readonly string[]): Promise<unknown> {
    return this.#client.call(name, ...args)
  }

  decode(reply: unknown): RawReply {
    return normalise(reply)
  }

  /** The next connection looks the primary up again. */
  onReadonly(): void {
    this.close()
  }

  close(): void {
    this.#client.disconnect()
  }
}

const LINK = { ...ONE_LINK, stringNumbers: false }

function openAt(client: IoredisClient, address: string): IoredisClient {
  if (client.nodes !== undefined) return duplicateTo(client, address, LINK)
  return client.duplicate({ ...LINK, ...hostAndPort(address), path: null, sentinels: null })
}

function openTo(client: IoredisClient, address: string): IoredisClient {
  const db = client.nodes === undefined ? { db: client.condition?.select ?? client.options.db ?? 0 } : {}
  return duplicateTo(client, address, { ...LINK, ...db })
}
