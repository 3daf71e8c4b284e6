/** A server, somebody who looks at what is on it, and Holdfasts whose links can be hurt. */
import type { Session } from '../../../../src/stores/zookeeper/clients/session.js'
import { Holdfast, type HoldfastOptions } from '../../../../src/index.js'
import { layCable, type Cable } from '../../../support/databases/cable.js'
import type { DatabaseServer } from '../../../support/databases/server.js'
import { eventually } from '../../../support/eventually.js'
import { freePort } from '../../../support/ports.js'
import { ask, startZookeeper, type ZookeeperOptions } from '../../../support/zookeeper/server.js'
import { openAt } from '../../../support/zookeeper/session.js'

/** Sessions that end within a test, and still outlive a busy machine. */
export const SHORT = { lockWatchdogTimeout: 3_000 } as const

/** Resolves when the server serves. Nothing waits for its disk, since no test here kills it. */
export async function openScene(options: ZookeeperOptions = {}): Promise<Scene> {
  const server = await startZookeeper({
    ...options,
    properties: { 'zookeeper.forceSync': 'no', ...options.properties },
  })
  return new Scene(server, await openAt(server.url, { timeoutMs: 30_000 }))
}

/** Tests share it, and may run side by side: each takes its own names. */
export class Scene implements AsyncDisposable {
  readonly server: DatabaseServer
  /** Another program, past all cables. */
  readonly other: Session
  readonly #ends: (() => unknown)[] = []

  /** Use {@link openScene}. */
  constructor(server: DatabaseServer, other: Session) {
    this.server = server
    this.other = other
  }

  /** Closed at the end, at the latest. */
  async holdfast(options?: HoldfastOptions, url = this.server.url): Promise<Holdfast> {
    const holdfast = await Holdfast.connect(url, options)
    this.#ends.unshift(() => holdfast.close({ drain: 0 }))
    return holdfast
  }

  /** A way to the server that can be hurt. */
  async cable(): Promise<{ readonly cable: Cable; readonly url: string }> {
    const cable = await layCable(this.server.port)
    this.#ends.push(() => {
      cable[Symbol.dispose]()
    })
    return { cable, url: `zookeeper://127.0.0.1:${String(cable.port)}` }
  }

  /** A Holdfast on a way of its own. */
  async cabled(options?: HoldfastOptions): Promise<{ readonly holdfast: Holdfast; readonly cable: Cable }> {
    const { cable, url } = await this.cable()
    return { cable, holdfast: await this.holdfast(options, url) }
  }

  /** What is under a name now. */
  async places(name: string): Promise<readonly string[]> {
    await this.other.sync('/')
    return this.other.children(`/${name}`).then(
      ({ names }) => names,
      () => [],
    )
  }

  /** Until there are so many. */
  untilPlaces(name: string, count: number): Promise<void> {
    const isSo = async () => (await this.places(name)).length === count
    return eventually(isSo, `${String(count)} places under ${name}`)
  }

  /** By how many sessions each place under a name is watched. */
  async watchers(name: string): Promise<ReadonlyMap<string, number>> {
    const told = await ask(this.server.port, 'wchp')
    const found = new Map<string, number>()
    let path = ''
    for (const line of told.split('\n'))
      if (line.startsWith('/')) path = line
      else if (line.startsWith('\t') && path.startsWith(`/holdfast/${name}/`))
        found.set(path, (found.get(path) ?? 0) + 1)
    return found
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const end of this.#ends) await end()
    await this.other.close()
    await this.server.stop()
  }
}

/** There is no server at the other end any more, for links of now and for later ones. `retarget` is the way back. */
export async function strand(cable: Cable): Promise<void> {
  cable.retarget(await freePort())
  cable.cutClients()
}
