/** A worker's Holdfast instances. */
import type * as Library from '../../src/index.js'
import type { Holdfast, HoldfastOptions } from '../../src/index.js'
import { connect, type ClientEndpoint } from './connect.js'
import type { WorkerConfig } from './protocol.js'

export interface Instances {
  readonly holdfast: Holdfast
  /** An independent instance on the same servers, for the hand-over workload. */
  readonly second: Holdfast
  /** Instances on the other member servers of red locks. */
  readonly others: readonly Holdfast[]
  /** Closes the clients, which the instances do not own. */
  readonly close: () => void
}

const UNAVAILABLE_MS = 4_000

/** Creates a worker's instances, and resolves when they are connected. */
export async function openInstances(library: typeof Library, config: WorkerConfig): Promise<Instances> {
  const { endpoint, otherPorts } = config
  const options = {
    lockWatchdogTimeout: config.watchdogMs,
    fairLockWaitTimeout: config.queueEntryTtlMs,
    commandTimeout: config.commandTimeoutMs,
    unavailableAfter: UNAVAILABLE_MS,
  }
  if (endpoint.kind === 'address') {
    const open = (): Promise<Holdfast> => library.Holdfast.connect(endpoint.url, options)
    return { holdfast: await open(), second: await open(), others: [], close: () => undefined }
  }
  const further = otherPorts.map((port) => ({ kind: 'server', port }) as const)
  const connectTo = (one: ClientEndpoint) => connect(config.client, one)
  const [own, ...rest] = await Promise.all([connectTo(endpoint), ...further.map(connectTo)])
  const on = ({ client }: typeof own, replication: HoldfastOptions['replication']): Holdfast =>
    new library.Holdfast(client, { ...options, replication })
  return {
    holdfast: on(own, config.replication),
    // This instance waits for no replicas, so the checker can attribute all replica counts on these connections
    // to the first.
    second: on(own, endpoint.kind === 'database' ? undefined : { acks: 0 }),
    others: rest.map((connection) => on(connection, config.replication)),
    close: () => {
      for (const connection of [own, ...rest]) connection.close()
    },
  }
}
