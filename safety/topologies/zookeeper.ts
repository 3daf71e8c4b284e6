/** A ZooKeeper ensemble of three servers, which tolerates the failure of any one. */
import { ensureZookeeper } from '../../tools/servers/zookeeper.mjs'
import { startEnsemble, type Ensemble } from '../../test/support/zookeeper/ensemble.ts'
import { ZookeeperAdmin } from './admin/zookeeper.ts'
import type { Endpoint } from '../worker/protocol.ts'
import type { Topology, Routing } from './topology.ts'

/**
 * ZooKeeper server settings. They disable fsync, because killing a process does not lose what it has written.
 * They also make the servers remove empty container znodes quickly.
 */
const SERVER_PROPERTIES = { 'zookeeper.forceSync': 'no', 'znode.container.checkIntervalMs': 500 }

export class ZookeeperTopology implements Topology {
  readonly name = 'zookeeper'
  readonly replication = undefined
  readonly ensemble: Ensemble
  readonly admin: ZookeeperAdmin

  private constructor(ensemble: Ensemble) {
    this.ensemble = ensemble
    this.admin = new ZookeeperAdmin(ensemble.url, ensemble.servers)
  }

  static async open(): Promise<ZookeeperTopology> {
    await ensureZookeeper('3.8')
    return new ZookeeperTopology(await startEnsemble({ properties: SERVER_PROPERTIES }))
  }

  get targets(): readonly number[] {
    return this.ensemble.servers.map(({ port }) => port)
  }

  otherMemberPorts(): readonly number[] {
    return []
  }

  endpoint(ports: readonly number[]): Endpoint {
    return {
      kind: 'address',
      url: `zookeeper://${ports.map((port) => `127.0.0.1:${String(port)}`).join(',')}`,
    }
  }

  routing(): Promise<Routing> {
    return Promise.resolve({ adminFor: () => this.admin, isStillValid: () => Promise.resolve(true) })
  }

  primaries(): Promise<readonly ZookeeperAdmin[]> {
    return Promise.resolve([this.admin])
  }

  allAdmins(): readonly ZookeeperAdmin[] {
    return [this.admin]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.admin.close()
    await this.ensemble.stop()
  }
}
