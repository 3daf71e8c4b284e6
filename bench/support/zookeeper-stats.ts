/** Reads request and watch counters from a ZooKeeper server. */
import { fourLetterCommand } from '../../test/support/zookeeper/server.js'

export interface ZooKeeperStats {
  /** Requests from all clients, including pings. */
  readonly requests: number
  /** Watch notifications sent for deleted znodes. */
  readonly wakeUps: number
  /** The most watch notifications that one deletion triggered. */
  readonly maxWakeUps: number
}

export class ZooKeeperStatsReader {
  readonly #port: number
  /**
   * The number of `mntr` queries sent so far. The server counts them as requests, so `read` subtracts them.
   */
  #mntrQueryCount = 0

  constructor(port: number) {
    this.#port = port
  }

  async read(): Promise<ZooKeeperStats> {
    const mntrOutput = await fourLetterCommand(this.#port, 'mntr')
    this.#mntrQueryCount += 1
    const readCounter = (name: string): number =>
      Number(new RegExp(`^zk_${name}\\t(\\S+)$`, 'm').exec(mntrOutput)?.[1] ?? NaN)
    return {
      requests: readCounter('packets_received') - this.#mntrQueryCount,
      wakeUps: readCounter('sum_node_deleted_watch_count'),
      maxWakeUps: readCounter('max_node_deleted_watch_count'),
    }
  }
}
