/** Reads request and watch counters from a ZooKeeper server. */
import { ask } from '../../test/support/zookeeper/server.js'

export interface Work {
  /** Requests from all clients, including pings. */
  readonly requests: number
  /** Watch notifications sent for deleted znodes. */
  readonly woken: number
  /** The most watch notifications that one deletion triggered. */
  readonly mostWoken: number
}

export class WorkCounter {
  readonly #port: number
  /** The server counts each `mntr` query as a request, so these are subtracted. */
  #questions = 0

  constructor(port: number) {
    this.#port = port
  }

  async read(): Promise<Work> {
    const answer = await ask(this.#port, 'mntr')
    this.#questions += 1
    const figure = (name: string): number =>
      Number(new RegExp(`^zk_${name}\\t(\\S+)$`, 'm').exec(answer)?.[1] ?? NaN)
    return {
      requests: figure('packets_received') - this.#questions,
      woken: figure('sum_node_deleted_watch_count'),
      mostWoken: figure('max_node_deleted_watch_count'),
    }
  }
}
