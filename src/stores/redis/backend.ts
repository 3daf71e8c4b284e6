import { createAdapter, subscriberFrom } from './clients/detect.js'
import type { ClientAdapter, SubscriberEvents, SubscriberAdapter } from './clients/adapter.js'
import type { OwnedClient } from './clients/connect.js'
import { HealingAdapter } from './clients/healing/adapter.js'
import { RedisEngine } from './engine.js'
import { checkSubscriberClient } from './traits.js'
import type { ResolvedHoldfastOptions } from '../../options/options.js'
import type { Backend } from '../../engine/backend.js'

/**
 * Creates the backend for a Redis or Valkey client. `userSupplied` is false for a client that
 * `Holdfast.connect()` created.
 *
 * @throws TypeError if the client is unsupported or in subscriber mode
 */
export function createRedisBackend(
  client: unknown,
  settings: ResolvedHoldfastOptions,
  userSupplied = true,
): Backend {
  const adapter = createAdapter(client, settings.clock)
  if (adapter.readiness === 'subscriber')
    throw new TypeError(
      'The client is in subscriber mode: pass a client that can run commands (Holdfast opens its own subscriber connection)',
    )
  if (!userSupplied) adapter.markOwned()
  return { engine: createEngine(client, adapter, settings), userSupplied, close: () => Promise.resolve() }
}

/** Creates the backend for a client that `connect()` opened. It replaces the client if its link dies, and closes it. */
export function createConnectedRedisBackend(owned: OwnedClient, settings: ResolvedHoldfastOptions): Backend {
  const adapter = new HealingAdapter(owned, settings.clock, settings.commandTimeout)
  adapter.markOwned()
  return {
    engine: createEngine(owned.client, adapter, settings),
    userSupplied: false,
    close: () => adapter.closeClient(),
  }
}

function createEngine(
  client: unknown,
  adapter: ClientAdapter,
  settings: ResolvedHoldfastOptions,
): RedisEngine {
  return new RedisEngine(adapter, {
    clock: settings.clock,
    subscriber: subscriberFactory(client, adapter, settings),
    shardedPubSub: settings.shardedPubSub,
    batching: settings.batching,
    replication: settings.replication,
    commandTimeoutMs: settings.commandTimeout,
    loginAccepted: adapter instanceof HealingAdapter,
  })
}

function subscriberFactory(
  client: unknown,
  adapter: ClientAdapter,
  { subscriber }: ResolvedHoldfastOptions,
): ((events: SubscriberEvents, sharded: boolean) => SubscriberAdapter) | undefined {
  if (subscriber === 'off') return undefined
  if (subscriber === 'auto') return (events, sharded) => adapter.createSubscriber(events, sharded)
  if (subscriber === client)
    throw new TypeError(
      'subscriber must be a client of its own, not the main client: a connection in subscriber mode cannot run commands',
    )
  // Validate the subscriber client here, so that a bad one fails at construction instead of at the first
  // wait.
  checkSubscriberClient(subscriber)
  return (events) => subscriberFrom(subscriber, events)
}
