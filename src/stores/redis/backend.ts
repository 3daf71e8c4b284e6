import { createPort, subscriberFrom } from './clients/detect.js'
import type { ClientPort, SubscriberEvents, SubscriberPort } from './clients/adapter.js'
import { RedisEngine } from './engine.js'
import type { ResolvedHoldfastOptions } from '../../options/options.js'
import type { Backend } from '../../engine/backend.js'

const ignore = (): void => undefined
const DEAF: SubscriberEvents = { onMessage: ignore, onResync: ignore, onDown: ignore }

/**
 * Creates the engine on a Redis or Valkey client. `lent` is false for a client that `Holdfast.connect()` created.
 * @throws TypeError if it is not a supported client
 */
export function onRedis(client: unknown, settings: ResolvedHoldfastOptions, lent = true): Backend {
  const port = createPort(client, settings.clock)
  if (port.readiness === 'subscriber')
    throw new TypeError(
      'The client is in subscriber mode: pass one that takes commands (Holdfast opens its subscriber itself)',
    )
  if (!lent) port.adopt()
  const engine = new RedisEngine(port, {
    clock: settings.clock,
    subscriber: subscriberOf(client, port, settings),
    shardedPubSub: settings.shardedPubSub,
    batching: settings.batching,
    replication: settings.replication,
    patienceMs: settings.commandTimeout,
  })
  return { engine, userSupplied: lent, close: () => Promise.resolve() }
}

function subscriberOf(
  client: unknown,
  port: ClientPort,
  { subscriber }: ResolvedHoldfastOptions,
): ((events: SubscriberEvents, sharded: boolean) => SubscriberPort) | undefined {
  if (subscriber === 'off') return undefined
  if (subscriber === 'auto') return (events, sharded) => port.subscriber(events, sharded)
  if (subscriber === client)
    throw new TypeError(
      'subscriber must be a client of its own: in subscriber mode the other one would take no commands',
    )
  // A trial, so that a wrong client is refused now and not at the first wait.
  subscriberFrom(subscriber, DEAF)
  return (events) => subscriberFrom(subscriber, events)
}
