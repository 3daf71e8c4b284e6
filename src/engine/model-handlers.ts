/** Maps each operation on a lock or synchronizer to its model. The memory and SQL engines execute operations this way. */
import type { Topic } from './engine.js'
import * as fair from './model/fair.js'
import * as fenced from './model/fenced.js'
import * as latch from './model/latch.js'
import * as lock from './model/lock.js'
import * as multi from './model/multi.js'
import * as mutex from './model/mutex.js'
import * as permits from './model/permits.js'
import * as readWrite from './model/read-write.js'
import { reserve } from './model/reservation.js'
import * as semaphore from './model/semaphore.js'
import * as spin from './model/spin.js'
import type { KeyState, Transition } from './model/state.js'
import type {
  BadTokenReply,
  Handlers,
  InspectReply,
  Operation,
  PresenceOperation,
  RenewRequest,
  RenewReply,
  RenewResult,
  ServerOperation,
  DescribeLock,
  DescribeLockReply,
  WatchOperation,
} from './operations.js'

/** The storage that the models read their state from and write it to. */
export interface StateStore {
  /** `now` times the TTLs of keys. `wall` times the expiry of permits and the deadlines of fair queues. */
  readonly clock: { now(): number; wall(): number }
  /** Returns the state of a name, without its expired parts. */
  read(name: string): KeyState
  /** Runs a model function on the state of a name, stores the new state and publishes the wake-up, if any. */
  apply<Reply>(topic: Topic, step: (state: KeyState, nowMs: number) => Transition<Reply>): Reply
  /** Returns the number of subscribers to a topic. */
  audience(topic: Topic): number
}

/** The operations on locks and synchronizers, which need nothing but the state of their names. */
export type ObjectOperation = Exclude<Operation, PresenceOperation | ServerOperation | WatchOperation>

interface Named {
  readonly name: string
}

type Family = Topic['family']
type Model<O, Time, Reply> = (state: KeyState, operation: O, time: Time) => Transition<Reply>
type Handler<O, Reply> = (operation: O, store: StateStore) => Reply

/** The maximum number of permits or waiters in the description of a lock. */
const MAX_LISTED = 100
const NOT_HELD: DescribeLockReply = { outcome: 'none' }

/** The handler of each {@link ObjectOperation}. */
export const objectHandlers: Handlers<ObjectOperation, [StateStore], false> = {
  'lock.acquire': handler('lock', lock.acquire),
  'lock.leave': handler('lock', lock.leave),
  'lock.pass': handler('lock', lock.pass),
  'lock.release': handler('lock', lock.release),
  'lock.renew': renewHandler('lock', lock.renew),
  'lock.inspect': handler('lock', lock.inspect),
  'lock.force': handler('lock', lock.force),

  'spin.release': handler('lock', spin.release),
  'spin.force': handler('lock', spin.force),

  'fair.acquire': fairHandler(fair.acquire),
  'fair.abandon': fairHandler(fair.abandon),
  'fair.skip': (operation, store) => {
    const topic: Topic = { family: 'lock', name: operation.name }
    const listens = (owner: string): boolean => store.audience({ ...topic, owner }) > 0
    return store.apply(topic, (state) =>
      fair.skip(state, operation, { ...fairClocks(store), isSubscribed: listens }),
    )
  },
  'fair.release': fairHandler(fair.release),
  'fair.force': fairHandler(fair.force),

  'fenced.acquire': fencedHandler(fenced.acquire),
  'fenced.pass': fencedHandler(fenced.pass),
  'fenced.raise': fencedHandler(fenced.raise),
  'fenced.token': fencedHandler(fenced.token),

  'multi.acquire': multiHandler(multi.acquire),
  'multi.release': multiHandler(multi.release),

  'mutex.acquire': handler('mutex', mutex.acquire),
  'mutex.release': handler('mutex', mutex.release),
  'mutex.renew': renewHandler('mutex', mutex.renew),
  'mutex.inspect': handler('mutex', mutex.inspect),
  'mutex.force': handler('mutex', mutex.force),

  'read.acquire': handler('read-write', readWrite.readAcquire),
  'read.leave': handler('read-write', readWrite.readLeave),
  'read.release': handler('read-write', readWrite.readRelease),
  'read.renew': renewHandler('read-write', readWrite.readRenew),
  'read.inspect': handler('read-write', readWrite.readInspect),
  'read.force': handler('read-write', readWrite.readForce),
  'write.acquire': handler('read-write', readWrite.writeAcquire),
  'write.leave': handler('read-write', readWrite.writeLeave),
  'write.release': handler('read-write', readWrite.writeRelease),
  'write.renew': renewHandler('read-write', readWrite.writeRenew),
  'write.inspect': handler('read-write', readWrite.writeInspect),
  'write.force': handler('read-write', readWrite.writeForce),

  'semaphore.acquire': handler('semaphore', semaphore.acquire),
  'semaphore.end': handler('semaphore', semaphore.end),
  'semaphore.add': handler('semaphore', semaphore.add),
  'semaphore.drain': handler('semaphore', semaphore.drain),
  'semaphore.set': handler('semaphore', semaphore.set),
  'semaphore.delete': handler('semaphore', semaphore.remove),
  'semaphore.inspect': handler('semaphore', semaphore.inspect),

  'permits.acquire': permitsHandler(permits.acquire),
  'permits.release': permitsHandler(permits.release),
  'permits.renew': (operation, store) =>
    renewHandler('semaphore', (state, hold, nowMs) => permits.renew(state, hold, permitClocks(store, nowMs)))(
      operation,
      store,
    ),
  'permits.releaseByIds': permitsHandler(permits.releaseByIds),
  'permits.update': permitsHandler(permits.update),
  'permits.ttl': permitsHandler(permits.ttl),
  'permits.count': permitsHandler(permits.count),
  'permits.set': permitsHandler(permits.set),
  'permits.try-set': permitsHandler(permits.trySet),
  'permits.add': permitsHandler(permits.add),

  'latch.set': handler('latch', latch.set),
  'latch.countDown': handler('latch', latch.countDown),
  'latch.cancel': handler('latch', latch.cancel),
  'latch.delete': handler('latch', latch.remove),
  'latch.inspect': handler('latch', latch.inspect),

  'reservation.set': (operation, store) => handler(operation.family, reserve)(operation, store),

  'list.describe': describeLock,
}

/** Creates the handler for a model function that works on one name and needs only the store's time. */
function handler<O, Reply>(family: Family, model: Model<O, number, Reply>): Handler<O & Named, Reply> {
  return (operation, store) =>
    store.apply({ family, name: operation.name }, (state, nowMs) => model(state, operation, nowMs))
}

/** Creates a handler that renews a batch of holds, one name at a time. */
function renewHandler(
  family: Family,
  renew: Model<{ readonly owner: string; readonly ttlMs: number }, number, RenewResult>,
): Handler<RenewRequest<string>, RenewReply> {
  return ({ holds, ttlMs }, store) => ({
    results: holds.map(({ name, owner }) =>
      store.apply({ family, name }, (state, nowMs) => renew(state, { owner, ttlMs }, nowMs)),
    ),
  })
}

function fairHandler<O extends Named, Reply>(model: Model<O, fair.FairClocks, Reply>): Handler<O, Reply> {
  return (operation, store) =>
    store.apply({ family: 'lock', name: operation.name }, (state) =>
      model(state, operation, fairClocks(store)),
    )
}

/** The store's wall clock serves as both the client's and the server's. */
function fairClocks({ clock }: StateStore): fair.FairClocks {
  const wallMs = Math.floor(clock.wall())
  return { nowMs: clock.now(), wallMs, serverMs: wallMs }
}

function permitsHandler<O extends Named, Reply>(
  model: Model<O, permits.PermitClocks, Reply>,
): Handler<O, Reply> {
  return (operation, store) =>
    store.apply({ family: 'semaphore', name: operation.name }, (state, nowMs) =>
      model(state, operation, permitClocks(store, nowMs)),
    )
}

/** The store's wall clock serves as both the client's and the server's. */
function permitClocks({ clock }: StateStore, nowMs: number): permits.PermitClocks {
  const wallMs = clock.wall()
  return { nowMs, clientMs: wallMs, serverMs: wallMs }
}

/** Creates a handler that completes a `badToken` reply with the key that the token would have in Redis. */
function fencedHandler<O extends Named, Reply extends { readonly outcome: string }>(
  model: Model<O, number, Reply>,
): Handler<O, Exclude<Reply, { readonly outcome: 'badToken' }> | BadTokenReply> {
  const run = handler('lock', model)
  return (operation, store) => {
    const reply = run(operation, store)
    if (hasValidToken(reply)) return reply
    const { name } = operation
    return { outcome: 'badToken', key: `redisson_lock_token:${name.includes('{') ? name : `{${name}}`}` }
  }
}

function hasValidToken<Reply extends { readonly outcome: string }>(
  reply: Reply,
): reply is Exclude<Reply, { readonly outcome: 'badToken' }> {
  return reply.outcome !== 'badToken'
}

/** Creates a handler for several names. It is atomic because it reads and writes all of them synchronously. */
function multiHandler<O extends { readonly names: readonly string[] }, Reply>(
  model: (states: readonly KeyState[], operation: O, nowMs: number) => multi.MultiTransition<Reply>,
): Handler<O, Reply> {
  return (operation, store) => {
    const before = operation.names.map((name) => store.read(name))
    const { states, reply, wakes } = model(before, operation, store.clock.now())
    operation.names.forEach((name, i) => {
      const topic: Topic = { family: 'lock', name }
      store.apply(topic, (state) => ({ state: states[i] ?? state, reply, wake: wakes[i] ?? false }))
    })
    return reply
  }
}

/** Describes the lock under a name, whatever its type. */
function describeLock({ name }: DescribeLock, store: StateStore): DescribeLockReply {
  const state = store.read(name)
  const nowMs = store.clock.now()
  const { value } = state
  switch (value?.kind) {
    case 'lock': {
      const queue = state.fair?.owners.slice(0, MAX_LISTED) ?? []
      const type = queue.length === 0 ? 'lock' : 'fair'
      return describeAs(type, lock.inspect(state, { op: 'lock.inspect', name }, nowMs).reply, queue)
    }
    case 'read-write':
      return value.mode === 'read'
        ? describeAs('read', readWrite.readInspect(state, { op: 'read.inspect', name }, nowMs).reply)
        : describeAs('write', readWrite.writeInspect(state, { op: 'write.inspect', name }, nowMs).reply)
    case 'mutex':
      return describeAs('mutex', mutex.inspect(state, { op: 'mutex.inspect', name }, nowMs).reply)
    case 'count':
      return describePermits(state, store.clock.wall())
    default:
      return NOT_HELD
  }
}

function describeAs(
  type: 'lock' | 'fair' | 'read' | 'write' | 'mutex',
  inspected: InspectReply,
  queue: readonly string[] = [],
): DescribeLockReply {
  return inspected.outcome === 'held' ? { ...inspected, type, queue } : NOT_HELD
}

/** Lists the unexpired permits in order of expiry. The TTL is that of the first to expire. */
function describePermits(state: KeyState, wallMs: number): DescribeLockReply {
  const held = [...(state.permits ?? [])]
    .filter(([, expiryMs]) => expiryMs > wallMs)
    .sort(([, a], [, b]) => a - b)
  const [first] = held
  if (first === undefined) return NOT_HELD
  const holders = new Map(held.slice(0, MAX_LISTED).map(([id]) => [id, 1]))
  return { outcome: 'held', type: 'permits', ttlMs: Math.ceil(first[1] - wallMs), holders, queue: [] }
}
