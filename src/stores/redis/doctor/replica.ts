/** What replicas say of themselves: one that takes over brings its clock along. */
import type { Clock } from '../../../util/clock.js'
import type { Fields, ReplicaFacts } from '../../../engine/facts.js'
import { replicaAddresses } from '../../../engine/replicas.js'
import type { ClientPort } from '../clients/adapter.js'
import { fieldsIn } from '../clients/replies.js'
import { bounded } from '../errors.js'
import { asking, messageOf, readClock, type Ask } from './query.js'

/** What is asked for. */
export interface ReplicaOrder {
  readonly clock: Clock
  readonly limitMs: number
}

/** The most replicas that are asked, since each costs a connection. */
const MOST = 8

/** Asks the replicas that a primary lists, each over a connection of its own; never rejects. */
export function examineReplicas(
  port: ClientPort,
  info: Fields,
  order: ReplicaOrder,
): Promise<readonly ReplicaFacts[]> {
  const addresses = replicaAddresses(info).slice(0, MOST)
  return Promise.all(addresses.map((address) => examineReplica(port, address, order)))
}

async function examineReplica(
  port: ClientPort,
  address: string,
  { clock, limitMs }: ReplicaOrder,
): Promise<ReplicaFacts> {
  const link = port.linkTo(address)
  const ask = asking(async (command) => link.decode(await bounded(limitMs, link.command(command))))
  try {
    await bounded(limitMs, link.ready)
    const reading = await readClock(ask, clock)
    return { address, clock: reading, priority: await priorityOf(ask) }
  } catch (error) {
    const why = { why: messageOf(error) }
    return { address, clock: why, priority: why }
  } finally {
    link.close()
  }
}

async function priorityOf(ask: Ask): Promise<ReplicaFacts['priority']> {
  const reply = await ask('INFO', 'replication')
  if ('why' in reply) return reply
  const priority = fieldsIn(reply.value).get('slave_priority')
  return priority === undefined ? { why: 'an answer without a priority' } : { value: Number(priority) }
}
