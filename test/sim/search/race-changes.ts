/** The calls that a holder in a race makes to prolong, shorten, pass on or end its lease, or to get a nested one. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Lease, MultiLease, PermitLease, PermitSemaphore } from '../../../src/index.ts'
import { lockOf, PERMITS, type Target } from './lease-workload.ts'
import type { Holder } from './race-workload.ts'
import { PREEMPTIBLE_LOCKS, type ObjectKind, type StoreName } from './scenario.ts'

interface Change {
  /** Defaults to every object on every store. */
  readonly existsOn?: (object: ObjectKind, store: StoreName) => boolean
  /** `ms` is one of the race's times. */
  readonly make: (holder: Holder, ms: number) => PromiseLike<unknown>
}

const isReentrant = (object: ObjectKind) => object !== 'mutex' && object !== 'permitSemaphore'
const isMultiLock = (object: ObjectKind) => object === 'multiLock'
const hasPermits = (object: ObjectKind) => object === 'permitSemaphore'

const TABLE = {
  extend: { make: ({ lease }, ms) => lease.extend(ms) },
  release: {
    make: ({ lease, call }) => (call.random.chance(0.5) ? lease.release() : lease[Symbol.asyncDispose]()),
  },
  close: { make: close },
  nest: { existsOn: isReentrant, make: ({ call, lease }) => call.nested().acquire({ within: lease }) },
  'nest in run': {
    existsOn: isReentrant,
    make: ({ call, lease }) => lease.run(() => call.nested().acquire()),
  },
  'nest as a reader': {
    existsOn: (object) => object === 'readWriteLock',
    make: (holder) => holder.call.nested(otherTarget(holder, 'small')).acquire({ within: holder.lease }),
  },
  'nest other members': {
    existsOn: isMultiLock,
    make: (holder) => {
      const target = otherTarget(holder, holder.call.random.pick(['small', 'large']))
      return holder.lease.run(() => holder.call.nested(target).acquire())
    },
  },
  'extend a member': { existsOn: isMultiLock, make: (holder, ms) => memberOf(holder).extend(ms) },
  'release a member': { existsOn: isMultiLock, make: (holder) => memberOf(holder).release() },
  detach: {
    existsOn: (object, store) => (object === 'lock' || object === 'fencedLock') && store !== 'zookeeper',
    make: detach,
  },
  requestRelease: {
    existsOn: (object) => PREEMPTIBLE_LOCKS.some((kind) => kind === object),
    make: ({ call: { operation } }) => {
      const { worker, plan } = operation
      return worker.holdfast[plan.object as 'lock'](plan.object).requestRelease()
    },
  },
  updateLeaseTime: {
    existsOn: hasPermits,
    make: (holder, ms) => semaphoreOf(holder).updateLeaseTime(ownIdOf(holder), ms),
  },
  'release by id': { existsOn: hasPermits, make: (holder) => semaphoreOf(holder).release(ownIdOf(holder)) },
  releaseAll: { existsOn: hasPermits, make: (holder) => semaphoreOf(holder).releaseAll(someIdsOf(holder)) },
  tryRelease: { existsOn: hasPermits, make: (holder) => semaphoreOf(holder).tryRelease(someIdsOf(holder)) },
  'release from outside': { existsOn: hasPermits, make: releaseFromOutside },
  'set or delete': {
    existsOn: hasPermits,
    make: (holder) =>
      holder.call.random.chance(0.5) ? semaphoreOf(holder).set(PERMITS) : semaphoreOf(holder).delete(),
  },
} satisfies Record<string, Change>

export type ChangeName = keyof typeof TABLE
export const CHANGES: Readonly<Record<ChangeName, Change>> = TABLE

export function changesOf(object: ObjectKind, store: StoreName): ChangeName[] {
  return (Object.keys(CHANGES) as ChangeName[]).filter(
    (name) => CHANGES[name].existsOn?.(object, store) ?? true,
  )
}

/** Returns a reader, or a multi-lock of random members. */
function otherTarget({ call: { operation, random } }: Holder, size: 'small' | 'large'): Target {
  return lockOf(operation.worker, operation.plan.object, size, { fraction: random.next() }) as Target
}

/** A call for one member takes a plain lock, whose lease has no members. */
function memberOf({ lease, call }: Holder): Lease {
  return call.random.pick((lease as Partial<MultiLease>).leases ?? [lease])
}

function semaphoreOf({ call }: Holder): PermitSemaphore {
  return call.operation.worker.holdfast.permitSemaphore('permitSemaphore', { permits: PERMITS })
}

function ownIdOf({ lease, call }: Holder): string {
  return call.random.pick((lease as PermitLease).ids)
}

/** Returns one of its own permits, and one that its process was granted lately, which may be gone. */
function someIdsOf(holder: Holder): string[] {
  const { operation, random } = holder.call
  const ofProcess = operation.run.history.holds.filter(({ call }) => call.process === operation.call.process)
  const recent = random.pick(ofProcess.slice(-4)).lease as PermitLease
  return [...new Set([ownIdOf(holder), random.pick(recent.ids)])]
}

/** A closed process makes no more calls, so most tries do nothing. */
async function close({ call: { operation, random } }: Holder, ms: number): Promise<void> {
  if (random.chance(0.2)) await operation.worker.close(random.pick([0, withinRun(ms)]), random.chance(0.5))
}

/** The longest time of a race only keeps a lease from expiring. Nobody should wait for it. */
const withinRun = (ms: number): number => (ms < 60_000 ? ms : 0)

/** One or two processes try to adopt the ticket, possibly after it has expired. */
async function detach({ call, lease }: Holder, leaseTime: number): Promise<void> {
  const { operation, random } = call
  const ticket = await lease.detach({ leaseTime })
  for (let count = random.between(1, 2); count > 0; count--) {
    const adopter = random.pick(operation.run.workers)
    const delayMs = random.pick([0, withinRun(call.pickMs())]) * random.next()
    operation.run.start(adopter, async () => {
      await sleep(delayMs)
      await call.adoptionBy(adopter).adopt(ticket)
    })
  }
}

/** The manual says that the holder is not told, so its lease no longer counts. All others must stay safe. */
async function releaseFromOutside(holder: Holder): Promise<unknown> {
  const { operation } = holder.call
  const { operator } = operation.run
  const ids = [ownIdOf(holder)]
  operation.released(holder.hold, 'loses a permit to the operator')
  const result = await new Promise((resolve) => {
    operation.run.start(operator, () =>
      operator.holdfast.permitSemaphore('permitSemaphore').tryRelease(ids).then(resolve, resolve),
    )
  })
  // The holder's process may be paused, and must then go on only when it resumes.
  await sleep(1)
  return result
}
