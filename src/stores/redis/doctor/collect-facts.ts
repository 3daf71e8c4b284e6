/** Asks all primaries, each for itself. */
import type { Clock } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import type { Asked, Examination, ExaminationOrder, SilentServer } from '../../../engine/facts.js'
import { PortError, type ChannelKind, type ClientPort } from '../clients/adapter.js'
import type { SubscriberEvents, SubscriberPort } from '../clients/adapter.js'
import { withTimeout } from '../../../util/timeouts.js'
import { bounded } from '../errors.js'
import { SHARDED_PROBE } from '../topology.js'
import { NEEDS } from './requirements.js'
import { examinePrimary } from './primary.js'
import { countProxiedShards } from './proxy.js'

/** The parts of the engine that an examination uses. */
export interface ExaminedEngine {
  readonly port: ClientPort
  readonly clock: Clock
  readonly shardedPubSub: 'auto' | 'on' | 'off'
  readonly subscriber: ((events: SubscriberEvents, sharded: boolean) => SubscriberPort) | undefined
}

/** So many names are tried before a primary counts as one without a name. */
const NAMES_TRIED = 2_000
const ignore = (): void => undefined
const DEAF: SubscriberEvents = { onMessage: ignore, onResync: ignore, onDown: ignore }

/** Finds out what there is to know. Never rejects for what servers answer. */
export async function examine(engine: ExaminedEngine, order: ExaminationOrder): Promise<Examination> {
  const { port, shardedPubSub } = engine
  const about = { client: port.client, cluster: port.cluster, settings: port.settings(), shardedPubSub }
  const down = (await whyNotReady(port, order.limitMs)) ?? (await learnPrimaries(port, order.limitMs))
  if (down !== undefined) {
    const silent = port.primaries().map((address): SilentServer => ({ address, down }))
    return { ...about, subscriber: undefined, primaries: silent }
  }
  const sharded = await goesBySlot(engine, order.limitMs)
  const names = namesFor(port, order)
  const { objects, limitMs } = order
  const terms = { objects, limitMs, clock: engine.clock, database: port.database, sharded }
  const [subscriber, proxiedShards, ...primaries] = await Promise.all([
    listening(engine, order, sharded),
    countProxiedShards(port, order),
    ...port
      .primaries()
      .map((address) => examinePrimary(port, { ...terms, address, name: names.get(address) })),
  ])
  return { ...about, subscriber, proxiedShards, primaries }
}

async function whyNotReady(port: ClientPort, limitMs: number): Promise<string | undefined> {
  if (port.readiness === 'waiting') {
    let withdraw = ignore
    const ready = new Promise<void>((resolve) => {
      withdraw = port.onceReady(resolve)
    })
    await withTimeout(limitMs, ready, true).catch(ignore)
    withdraw()
  }
  switch (port.readiness) {
    case 'ready':
      return undefined
    case 'closed':
      return 'the client is closed, or its connect() was never called'
    case 'subscriber':
      return 'the client is in subscriber mode and takes no other commands'
    case 'waiting':
      return `there was no connection within ${String(limitMs)} ms${obstacleOf(port)}`
  }
}

function obstacleOf({ obstacle }: ClientPort): string {
  return obstacle === undefined ? '' : `: ${obstacle.message}`
}

/** A client may look its cluster's servers up with the first command only. */
async function learnPrimaries(port: ClientPort, limitMs: number): Promise<string | undefined> {
  if (!port.cluster || port.primaries().some((address) => address !== '')) return undefined
  try {
    await bounded(limitMs, port.ask(['PING']))
  } catch (error) {
    if (error instanceof PortError && error.kind !== 'refused') return error.message
  }
  return undefined
}

/** The rule of the engine itself, by whichever node answers first. */
async function goesBySlot({ port, shardedPubSub }: ExaminedEngine, limitMs: number): Promise<boolean> {
  if (!port.cluster || shardedPubSub === 'off') return false
  try {
    await Promise.any(port.primaries().map((address) => bounded(limitMs, port.askAt(address, SHARDED_PROBE))))
    return true
  } catch {
    return shardedPubSub === 'on'
  }
}

/** A name for each primary. */
function namesFor(port: ClientPort, { nameOf }: ExaminationOrder): ReadonlyMap<string, string> {
  const wanted = new Set(port.primaries())
  const names = new Map<string, string>()
  const [only = ''] = wanted
  if (!port.cluster || wanted.size === 1) return names.set(only, nameOf(0))
  for (let n = 0; n < NAMES_TRIED && names.size < wanted.size; n += 1) {
    const name = nameOf(n)
    const address = port.primaryOf(name)
    if (wanted.has(address) && !names.has(address)) names.set(address, name)
  }
  return names
}

/** Listens for a moment, as the waiters do. */
async function listening(
  { subscriber }: ExaminedEngine,
  { objects, nameOf, limitMs }: ExaminationOrder,
  sharded: boolean,
): Promise<Asked<true> | undefined> {
  const [channel] = objects.flatMap((object) => NEEDS[object].channels)
  if (subscriber === undefined || channel === undefined) return undefined
  const kind: ChannelKind = sharded ? 'shard' : 'channel'
  const name = channel.of(nameOf(0))
  try {
    const link = subscriber(DEAF, sharded)
    try {
      await withTimeout(limitMs, link.subscribe(name, kind), true)
      await link.unsubscribe(name, kind)
    } finally {
      void link.close()
    }
    return { value: true }
  } catch (error) {
    return { why: isError(error) ? error.message : String(error) }
  }
}
