/** A worker's Holdfast instances. */
import type * as Library from '../src/index.js'
import type { Holdfast, HoldfastOptions } from '../src/index.js'
import { connect, type ClientEntry } from './connect.js'
import type { Task } from './messages.js'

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
export async function openInstances(library: typeof Library, task: Task): Promise<Instances> {
  const { entry, otherPorts } = task
  const options = {
    lockWatchdogTimeout: task.watchdogMs,
    fairLockWaitTimeout: task.placeMs,
    commandTimeout: task.commandTimeoutMs,
    unavailableAfter: UNAVAILABLE_MS,
  }
  if (entry.kind === 'address') {
    const open = (): Promise<Holdfast> => library.Holdfast.connect(entry.url, options)
    return { holdfast: await open(), second: await open(), others: [], close: () => undefined }
  }
  const further = otherPorts.map((port) => ({ kind: 'server', port }) as const)
  const connectTo = (one: ClientEntry) => connect(task.client, one)
  const [own, ...rest] = await Promise.all([connectTo(entry), ...further.map(connectTo)])
  const on = ({ client }: typeof own, replication: HoldfastOptions['replication']): Holdfast =>
    new library.Holdfast(client, { ...options, replication })
  return {
    holdfast: on(own, task.replication),
    // This instance waits for no replicas, so the checker can attribute all replica counts on these connections
    // to the first.
    second: on(own, entry.kind === 'database' ? undefined : { acks: 0 }),
    others: rest.map((connection) => on(connection, task.replication)),
    close: () => {
      for (const connection of [own, ...rest]) connection.close()
    },
  }
}
