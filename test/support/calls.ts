/** Every public call that reaches a store, for the rules that all of them follow. A new method must be listed to compile. */
import type * as api from '../../src/index.ts'

/** What a call does in the store. One that `releases` reports a failure in its result, and does not reject. */
type Effect = 'reads' | 'changes' | 'grants' | 'releases'
type Make<T> = (holdfast: api.Holdfast, name: string) => T | Promise<T>

export interface Call {
  readonly title: string
  readonly effect: Effect
  /** Brings the object into a state in which the call succeeds at once, and resolves to the call. */
  readonly prepare: (
    holdfast: api.Holdfast,
    name: string,
  ) => Promise<(options?: api.WaitOptions) => Promise<unknown>>
}

type AsyncMethod<T> = {
  [K in keyof T & string]-?: NonNullable<T[K]> extends (...args: never) => Promise<unknown> ? K : never
}[keyof T & string]
type Row<T> = readonly [
  effect: Effect,
  call: (object: T, options: api.WaitOptions, id: string) => Promise<unknown>,
  /** If it resolves to a string, that is the call's `id`. */
  setUp?: (object: T) => Promise<unknown>,
]
/** `using()` and `tryUsing()` are an acquire and a release. */
type Rows<T, Omitted = never> = Readonly<
  Record<Exclude<AsyncMethod<T>, 'using' | 'tryUsing' | Omitted>, Row<T>>
>

const HOUR_MS = 3_600_000
const LEASED = { leaseTime: HOUR_MS }
const hold = (lock: api.ExclusiveLock): Promise<string> => lock.acquire(LEASED).then(({ owner }) => owner)
const holdPermit = (permits: api.PermitSemaphore): Promise<string> =>
  permits.acquire(LEASED).then(({ ids }) => String(ids[0]))
const fill = (semaphore: api.Semaphore | api.PermitSemaphore): Promise<unknown> => semaphore.trySet(3)
const arm = (latch: api.CountDownLatch): Promise<unknown> => latch.trySetCount(2)

const LOCK: Rows<api.ExclusiveLock, 'requestRelease'> = {
  acquire: ['grants', (lock, options) => lock.acquire(options)],
  tryAcquire: ['grants', (lock, options) => lock.tryAcquire(options)],
  forceRelease: ['changes', (lock) => lock.forceRelease(), hold],
  isLocked: ['reads', (lock) => lock.isLocked(), hold],
  isHeldBy: ['reads', (lock, _, owner) => lock.isHeldBy(owner), hold],
  holder: ['reads', (lock) => lock.holder(), hold],
  remainingTime: ['reads', (lock) => lock.remainingTime()],
}
const FENCED_LOCK: Rows<api.FencedLock> = {
  ...LOCK,
  requestRelease: ['changes', (lock) => lock.requestRelease(), hold],
  raiseToken: ['changes', (lock) => lock.raiseToken(100)],
  token: ['reads', (lock) => lock.token()],
  holdCount: ['reads', (lock, _, owner) => lock.holdCount(owner), hold],
}
/** `run()` sends nothing, and `confirm()` uses the caller's connection. */
const LEASE: Rows<api.Lease, 'run' | 'confirm' | 'detach'> = {
  extend: ['changes', (lease) => lease.extend(2 * HOUR_MS)],
  release: ['releases', (lease) => lease.release()],
}
const SEMAPHORE: Rows<api.Semaphore> = {
  acquire: ['grants', (semaphore, options) => semaphore.acquire(options), fill],
  tryAcquire: ['grants', (semaphore, options) => semaphore.tryAcquire(options), fill],
  trySet: ['changes', fill],
  release: ['changes', (semaphore) => semaphore.release(), fill],
  releaseIfExists: ['changes', (semaphore) => semaphore.releaseIfExists(), fill],
  add: ['changes', (semaphore) => semaphore.add(-1), fill],
  drain: ['changes', (semaphore) => semaphore.drain(), fill],
  delete: ['changes', (semaphore) => semaphore.delete(), fill],
  available: ['reads', (semaphore) => semaphore.available(), fill],
}
const PERMITS: Rows<api.PermitSemaphore> = {
  acquire: ['grants', (permits, options) => permits.acquire(options)],
  tryAcquire: ['grants', (permits, options) => permits.tryAcquire(options)],
  release: ['changes', (permits, _, id) => permits.release(id), holdPermit],
  releaseAll: ['changes', (permits, _, id) => permits.releaseAll([id]), holdPermit],
  tryRelease: ['changes', (permits, _, id) => permits.tryRelease([id]), holdPermit],
  updateLeaseTime: ['changes', (permits, _, id) => permits.updateLeaseTime(id, 2 * HOUR_MS), holdPermit],
  trySet: ['changes', fill],
  set: ['changes', (permits) => permits.set(1), fill],
  add: ['changes', (permits) => permits.add(-1), fill],
  resetTotal: ['changes', (permits) => permits.resetTotal(), (permits) => permits.set(1)],
  delete: ['changes', (permits) => permits.delete(), fill],
  remainingTime: ['reads', (permits, _, id) => permits.remainingTime(id).then(Boolean), holdPermit],
  available: ['reads', (permits) => permits.available(), holdPermit],
  acquired: ['reads', (permits) => permits.acquired(), holdPermit],
  total: ['reads', (permits) => permits.total(), holdPermit],
  totalSource: ['reads', (permits) => permits.totalSource(), holdPermit],
}
const LATCH: Rows<api.CountDownLatch> = {
  trySetCount: ['changes', arm],
  countDown: ['changes', (latch) => latch.countDown(), arm],
  delete: ['changes', (latch) => latch.delete(), arm],
  getCount: ['reads', (latch) => latch.getCount(), arm],
  wait: ['reads', (latch, options) => latch.wait(options)],
  tryWait: ['reads', (latch, options) => latch.tryWait(options)],
}
const LEADER: Rows<api.Leader, 'run'> = {
  campaign: ['grants', (leader, options) => leader.campaign(options)],
  current: ['reads', (leader) => leader.current()],
}

interface Named {
  readonly holdfast: api.Holdfast
  readonly name: string
}
const runJob = ({ holdfast, name }: Named): Promise<unknown> =>
  holdfast.once(name, { every: 1e12 }, () => 0).then(({ ran }) => ran)
async function listLocks({ holdfast, name }: Named): Promise<string> {
  const names = []
  for await (const lock of holdfast.locks({ pattern: name })) names.push(lock.name)
  return names.join()
}
const detach = (lease: api.Lease): Promise<string> => lease.detach(LEASED)
const INSTANCE: Record<
  Exclude<AsyncMethod<api.Holdfast>, 'close' | 'doctor' | 'lockTable'> | 'locks',
  Row<Named>
> = {
  adopt: [
    'grants',
    ({ holdfast }, _, ticket) => holdfast.adopt(ticket),
    ({ holdfast, name }) => holdfast.lock(name).acquire().then(detach),
  ],
  singleFlight: [
    'grants',
    ({ holdfast, name }, options) =>
      holdfast.singleFlight(name, { ...options, check: () => undefined }, () => 1),
  ],
  once: ['grants', runJob],
  resetJob: ['changes', ({ holdfast, name }) => holdfast.resetJob(name), runJob],
  locks: ['reads', listLocks, ({ holdfast, name }) => hold(holdfast.lock(name))],
  jobs: [
    'reads',
    ({ holdfast, name }) => holdfast.jobs({ pattern: name }).then(({ length }) => length),
    runJob,
  ],
}

function callsOn<T>(kind: string, make: Make<T>, rows: Readonly<Record<string, Row<T>>>): Call[] {
  return Object.entries(rows).map(([method, [effect, call, setUp]]) => ({
    title: `${kind}.${method}()`,
    effect,
    prepare: async (holdfast, name) => {
      const object = await make(holdfast, name)
      const id = await setUp?.(object)
      return (options = {}) => call(object, options, typeof id === 'string' ? id : '')
    },
  }))
}

const LOCKS = {
  lock: (holdfast, name) => holdfast.lock(name),
  mutex: (holdfast, name) => holdfast.mutex(name),
  fairLock: (holdfast, name) => holdfast.fairLock(name),
  spinLock: (holdfast, name) => holdfast.spinLock(name),
  read: (holdfast, name) => holdfast.readWriteLock(name).read,
  write: (holdfast, name) => holdfast.readWriteLock(name).write,
  multiLock: (holdfast, name) => holdfast.multiLock([holdfast.lock(name), holdfast.lock(`${name} 2`)]),
  redLock: (holdfast, name) => holdfast.redLock(name, [holdfast]),
} satisfies Record<string, Make<api.ExclusiveLock>>
const permitsOf = (holdfast: api.Holdfast, name: string): api.PermitSemaphore =>
  holdfast.permitSemaphore(name, { permits: 3 })
/** The types of lock share the code of their other methods. */
const { acquire, forceRelease, isLocked } = LOCK

/** These operations keep no record in the store, so their retry finds no holder and cannot tell who has removed it. */
export const FORGETFUL_OPS: RegExp = /\.(force|releaseByIds)$/

export const CALLS: readonly Call[] = [
  ...callsOn('fencedLock', (holdfast, name) => holdfast.fencedLock(name), FENCED_LOCK),
  ...Object.entries(LOCKS).flatMap(([kind, make]) => [
    ...callsOn<api.ExclusiveLock>(kind, make, { acquire, forceRelease, isLocked }),
    ...callsOn<api.Lease>(`${kind} lease`, (holdfast, name) => make(holdfast, name).acquire(LEASED), LEASE),
  ]),
  ...callsOn('lock lease', (holdfast, name) => holdfast.lock(name).acquire(LEASED), {
    detach: ['grants', (lease) => detach(lease).then(Boolean)],
  }),
  ...callsOn(
    'nested',
    async (holdfast, name) => ({
      lock: holdfast.fencedLock(name),
      within: await holdfast.fencedLock(name).acquire(LEASED),
    }),
    {
      acquire: ['grants', ({ lock, within }, options) => lock.acquire({ ...options, ...LEASED, within })],
    },
  ),
  ...callsOn(
    'nested leases',
    async (holdfast, name) => {
      const outer = await holdfast.lock(name).acquire(LEASED)
      return { outer, inner: await holdfast.lock(name).acquire({ ...LEASED, within: outer }) }
    },
    { release: ['releases', ({ inner, outer }) => inner.release().then(() => outer.release())] },
  ),
  ...callsOn('semaphore', (holdfast, name) => holdfast.semaphore(name), SEMAPHORE),
  ...callsOn('semaphore grant', (holdfast, name) => holdfast.semaphore(name, { permits: 3 }).acquire(), {
    release: ['releases', (grant) => grant.release()],
  }),
  ...callsOn('permitSemaphore', permitsOf, PERMITS),
  ...callsOn('permit lease', (holdfast, name) => permitsOf(holdfast, name).acquire(LEASED), LEASE),
  ...callsOn('latch', (holdfast, name) => holdfast.countDownLatch(name), LATCH),
  ...callsOn('leader', (holdfast, name) => holdfast.leader(name), LEADER),
  ...callsOn('holdfast', (holdfast, name) => ({ holdfast, name }), INSTANCE),
]

/** Further calls that change the store in several steps. */
export const STEPWISE_CALLS: readonly Call[] = [
  ...callsOn<api.ExclusiveLock>(
    'mixed multiLock',
    (holdfast, name) =>
      holdfast.multiLock([
        holdfast.mutex(name),
        holdfast.redLock(`${name} 2`, [holdfast]),
        holdfast.fairLock(`${name} 3`),
      ]),
    { acquire, tryAcquire: LOCK.tryAcquire, forceRelease },
  ),
  ...callsOn('asking lock', LOCKS.lock, {
    acquire: ['grants', (lock, options) => lock.acquire({ ...options, requestRelease: true })],
  }),
  ...callsOn('leader', (holdfast, name) => holdfast.leader(name), {
    run: ['grants', (leader, options) => leader.run(options, () => 0)],
  }),
]
