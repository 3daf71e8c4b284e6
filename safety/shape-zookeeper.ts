/** A ZooKeeper ensemble of three servers, which tolerates the failure of any one. */
import { ensureZookeeper } from '../tools/servers/zookeeper.mjs'
import { startEnsemble, type Ensemble } from '../test/support/zookeeper/ensemble.js'
import { PlacesControl } from './control-places.js'
import type { Entry } from './messages.js'
import type { Shape, Sight } from './shape.js'

/**
 * Disables fsync, since a killed process loses nothing that it has written, and removes empty container znodes
 * quickly.
 */
const PROPERTIES = { 'zookeeper.forceSync': 'no', 'znode.container.checkIntervalMs': 500 }

export class ZookeeperShape implements Shape {
  readonly name = 'zookeeper'
  readonly replication = undefined
  readonly ensemble: Ensemble
  readonly control: PlacesControl

  private constructor(ensemble: Ensemble) {
    this.ensemble = ensemble
    this.control = new PlacesControl(ensemble.url, ensemble.servers)
  }

  static async open(): Promise<ZookeeperShape> {
    await ensureZookeeper('3.8')
    return new ZookeeperShape(await startEnsemble({ properties: PROPERTIES }))
  }

  get targets(): readonly number[] {
    return this.ensemble.servers.map(({ port }) => port)
  }

  others(): readonly number[] {
    return []
  }

  entry(ports: readonly number[]): Entry {
    return {
      kind: 'address',
      url: `zookeeper://${ports.map((port) => `127.0.0.1:${String(port)}`).join(',')}`,
    }
  }

  sight(): Promise<Sight> {
    return Promise.resolve({ controlOf: () => this.control, stands: () => Promise.resolve(true) })
  }

  primaries(): Promise<readonly PlacesControl[]> {
    return Promise.resolve([this.control])
  }

  everybody(): readonly PlacesControl[] {
    return [this.control]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.control.close()
    await this.ensemble.stop()
  }
}
