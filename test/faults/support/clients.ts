/** Clients for faults of deployments: one of each library, on anything that tests start. */
import { CLIENTS, type OpenClient } from '../../contract/clients.js'
import type { ClientName } from '../../contract/plan.js'
import type { Endpoint } from '../../contract/topologies.js'
import { Holdfast, type HoldfastOptions } from '../../../src/index.js'

/** The newest of each library that reaches every topology. */
export const LIBRARIES = ['ioredis 6', 'node-redis 6'] as const satisfies readonly ClientName[]

/** Holdfasts over clients of their own, all closed together. */
export class Crowd implements AsyncDisposable {
  readonly #made: { readonly holdfast: Holdfast; readonly client: OpenClient }[] = []

  async join(name: ClientName, entry: Endpoint, options?: HoldfastOptions): Promise<Holdfast> {
    const client = await CLIENTS[name].open(entry)
    const holdfast = new Holdfast(client.raw, options)
    this.#made.push({ holdfast, client })
    return holdfast
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#made.map(({ holdfast }) => holdfast.close({ drain: 0 })))
    for (const { client } of this.#made) client.destroy()
  }
}
