/** Reuses clients between tests, because some libraries need 100 ms of CPU time to create one. */
import type { ClientKind, OpenClient } from './clients.js'
import type { Endpoint } from './topologies.js'

const MAX_PARALLEL_OPENS = 4

/** The clients of one environment. */
export class ClientPool {
  readonly #kind: ClientKind
  readonly #endpoint: Endpoint
  readonly #all = new Set<OpenClient>()
  readonly #free: OpenClient[] = []

  constructor(kind: ClientKind, endpoint: Endpoint) {
    this.#kind = kind
    this.#endpoint = endpoint
  }

  /** Returns an unused client, and opens one if necessary. */
  async borrow(): Promise<OpenClient> {
    return this.#free.pop() ?? this.#open()
  }

  /** Returns a client to the pool, unless it was destroyed. */
  release(client: OpenClient): void {
    if (this.#all.has(client)) this.#free.push(client)
  }

  /** Destroys a client even if it is in use. */
  destroy(client: OpenClient): void {
    this.#all.delete(client)
    client.destroy()
  }

  /** Opens clients until `count` are free. */
  async prepare(count: number): Promise<void> {
    while (this.#free.length < count) {
      const missing = Math.min(MAX_PARALLEL_OPENS, count - this.#free.length)
      this.#free.push(...(await Promise.all(Array.from({ length: missing }, () => this.#open()))))
    }
  }

  close(): void {
    for (const client of this.#all) this.destroy(client)
  }

  async #open(): Promise<OpenClient> {
    const client = await this.#kind.open(this.#endpoint)
    this.#all.add(client)
    return client
  }
}
