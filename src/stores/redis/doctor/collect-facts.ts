/** Asks all primaries, each for itself. */
import type { Clock } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import type { Asked, Examination, ExaminationOrder, SilentServer } from '../../../engine/facts.js'
import { PortError, type ChannelKind, type ClientPort } from '../clients/adapter.js'
import type { SubscriberEvents, SubscriberPort } from '../clients/adapter.js'
import { withTimeout } from '../../../util/timeouts.js'
import { withReplyTimeout } from '../errors.js'
import { SHARDED_PUBSUB_PROBE } from '../topology.js'
import { ACL_REQUIREMENTS } from './requirements.js'
import { collectPrimaryFacts } from './primary.js'
import { countProxiedShards } from './proxy.js'

/** The parts of the engine that an examination uses. */
export interface CollectFactsDependencies {
  readonly adapter: ClientPort
  readonly clock: Clock
  readonly shardedPubSub: 'auto' | 'on' | 'off'
  readonly subscriber: ((events: SubscriberEvents, sharded: boolean) => SubscriberPort) | undefined
}

/** So many names are tried before a primary counts as one without a name. */
const MAX_NAME_ATTEMPTS = 2_000
const ignore = (): void => undefined
const IGNORE_EVENTS: SubscriberEvents = { onMessage: ignore, onResync: ignore, onDown: ignore }

/** Finds out what there is to know. Never rejects for what servers answer. */
export async function collectFacts(
  engine: CollectFactsDependencies,
  request: ExaminationOrder,
): Promise<Examination> {
  const { adapter: port, shardedPubSub } = engine
  const clientFacts = { client: port.client, cluster: port.cluster, settings: port.settings(), shardedPubSub }
  const down =
    (await waitUntilReady(port, request.limitMs)) ?? (await discoverPrimaries(port, request.limitMs))
  if (down !== undefined) {
    const unreachable = port.primaries().map((address): SilentServer => ({ address, down }))
    return { ...clientFacts, subscriber: undefined, primaries: unreachable }
  }
  const sharded = await usesShardedPubSub(engine, request.limitMs)
  const names = findProbeNames(port, request)
  const { objects, limitMs } = request
  const probeOptions = { objects, limitMs, clock: engine.clock, database: port.database, sharded }
  const [subscriber, proxiedShards, ...primaries] = await Promise.all([
    probeSubscriber(engine, request, sharded),
    countProxiedShards(port, request),
    ...port
      .primaries()
      .map((address) => collectPrimaryFacts(port, { ...probeOptions, address, name: names.get(address) })),
  ])
  return { ...clientFacts, subscriber, proxiedShards, primaries }
}

async function waitUntilReady(port: ClientPort, limitMs: number): Promise<string | undefined> {
  if (port.readiness === 'waiting') {
    let removeListener = ignore
    const ready = new Promise<void>((resolve) => {
      removeListener = port.onceReady(resolve)
    })
    await withTimeout(limitMs, ready, true).catch(ignore)
    removeListener()
  }
  switch (port.readiness) {
    case 'ready':
      return undefined
    case 'closed':
      return 'the client is closed, or its connect() was never called'
    case 'subscriber':
      return 'the client is in subscriber mode and takes no other commands'
    case 'waiting':
      return `there was no connection within ${String(limitMs)} ms${lastErrorSuffix(port)}`
  }
}

function lastErrorSuffix({ obstacle }: ClientPort): string {
  return obstacle === undefined ? '' : `: ${obstacle.message}`
}

/** A client may look its cluster's servers up with the first command only. */
async function discoverPrimaries(port: ClientPort, limitMs: number): Promise<string | undefined> {
  if (!port.cluster || port.primaries().some((address) => address !== '')) return undefined
  try {
    await withReplyTimeout(limitMs, port.ask(['PING']))
  } catch (error) {
    if (error instanceof PortError && error.kind !== 'refused') return error.message
  }
  return undefined
}

/** The rule of the engine itself, by whichever node answers first. */
async function usesShardedPubSub(
  { adapter: port, shardedPubSub }: CollectFactsDependencies,
  limitMs: number,
): Promise<boolean> {
  if (!port.cluster || shardedPubSub === 'off') return false
  try {
    await Promise.any(
      port.primaries().map((address) => withReplyTimeout(limitMs, port.askAt(address, SHARDED_PUBSUB_PROBE))),
    )
    return true
  } catch {
    return shardedPubSub === 'on'
  }
}

/** A name for each primary. */
function findProbeNames(port: ClientPort, { nameOf }: ExaminationOrder): ReadonlyMap<string, string> {
  const primaries = new Set(port.primaries())
  const names = new Map<string, string>()
  const [only = ''] = primaries
  if (!port.cluster || primaries.size === 1) return names.set(only, nameOf(0))
  for (let n = 0; n < MAX_NAME_ATTEMPTS && names.size < primaries.size; n += 1) {
    const name = nameOf(n)
    const address = port.primaryOf(name)
    if (primaries.has(address) && !names.has(address)) names.set(address, name)
  }
  return names
}

/** Listens for a moment, as the waiters do. */
async function probeSubscriber(
  { subscriber }: CollectFactsDependencies,
  { objects, nameOf, limitMs }: ExaminationOrder,
  sharded: boolean,
): Promise<Asked<true> | undefined> {
  const [channel] = objects.flatMap((object) => ACL_REQUIREMENTS[object].channels)
  if (subscriber === undefined || channel === undefined) return undefined
  const kind: ChannelKind = sharded ? 'shard' : 'channel'
  const name = channel.forName(nameOf(0))
  try {
    const connection = subscriber(IGNORE_EVENTS, sharded)
    try {
      await withTimeout(limitMs, connection.subscribe(name, kind), true)
      await connection.unsubscribe(name, kind)
    } finally {
      void connection.close()
    }
    return { value: true }
  } catch (error) {
    return { why: isError(error) ? error.message : String(error) }
  }
}
