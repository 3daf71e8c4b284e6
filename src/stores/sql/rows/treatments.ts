/** How the rows treat each operation. A new operation or outcome does not compile until it is listed here. */
import { isCheck } from '../../../engine/grants.ts'
import type { ObjectOperation } from '../../../engine/model-handlers.ts'
import type { RenewReply, ReplyOf } from '../../../engine/operations.ts'

/** The operations that become a request for rows. The engine serves the other three by itself, or splits them. */
export type RowOperation = Exclude<
  ObjectOperation,
  { readonly op: 'list.describe' | 'multi.release' | 'waitlist.update' }
>

type Op = RowOperation['op']
type OperationOf = { [O in RowOperation as O['op']]: O }
type Reply = ReplyOf<RowOperation>
type Outcome = Exclude<Reply, RenewReply>['outcome'] | RenewReply['results'][number]

type JoinRule<O> = (operation: O, clockAgeMs: number) => boolean

interface Treatment<O> {
  /**
   * When the row is written before the reply, although the operation has not changed it. An earlier attempt may have
   * committed on the primary without reaching the standby. Another write makes the reply wait until the standby has it.
   *
   * - `never`: a query, or a change that a failover may lose without harm.
   * - `on success`: unless the reply is a refusal, which promises nothing.
   * - `on repeat`: a retried release, which counts as successful if it finds the lock already free.
   * - `always`: whatever the reply.
   */
  readonly rewrites: 'never' | 'on success' | 'on repeat' | 'always'
  /**
   * Whether the operation may join a running group, which has read the database's clock up to `clockAgeMs` ago. Only
   * read/write locks and semaphores have such a rule, and only operations that have one can make a row count as busy.
   */
  readonly joins: JoinRule<O> | false
}

/** The share of its lease that a request may lose by joining a running group. */
const MAX_LEASE_LOSS = 0.1

const always: JoinRule<unknown> = () => true
const ifLeaseIsLong: JoinRule<{ readonly leaseMs: number }> = ({ leaseMs }, clockAgeMs) =>
  clockAgeMs <= leaseMs * MAX_LEASE_LOSS
const ifTtlIsLong: JoinRule<{ readonly ttlMs: number }> = ({ ttlMs }, clockAgeMs) =>
  clockAgeMs <= ttlMs * MAX_LEASE_LOSS
/** An old clock would shorten the `minHold`. */
const ifNoMinHold: JoinRule<{ readonly keepMs: number }> = ({ keepMs }) => keepMs === 0
/** For an operation that reads or sets expiry times, and whose caller has no lease to correct for an old clock. */
const ifClockIsCurrent: JoinRule<unknown> = (_, clockAgeMs) => clockAgeMs === 0

const TREATMENTS: { readonly [N in Op]: Treatment<OperationOf[N]> } = {
  'lock.acquire': { rewrites: 'on success', joins: false },
  'lock.leave': { rewrites: 'on success', joins: false },
  'lock.pass': { rewrites: 'on success', joins: false },
  'lock.transfer': { rewrites: 'on success', joins: false },
  'lock.release': { rewrites: 'on repeat', joins: false },
  'lock.renew': { rewrites: 'on success', joins: false },
  'lock.inspect': { rewrites: 'never', joins: false },
  'lock.force': { rewrites: 'on success', joins: false },

  'spin.release': { rewrites: 'on repeat', joins: false },
  'spin.force': { rewrites: 'on success', joins: false },

  'fair.acquire': { rewrites: 'on success', joins: false },
  // A queue entry that reappears after a failover blocks the waiters behind it until it times out.
  'fair.abandon': { rewrites: 'always', joins: false },
  'fair.skip': { rewrites: 'never', joins: false },
  'fair.release': { rewrites: 'on repeat', joins: false },
  'fair.force': { rewrites: 'on success', joins: false },

  'fenced.acquire': { rewrites: 'on success', joins: false },
  'fenced.pass': { rewrites: 'on success', joins: false },
  'fenced.raise': { rewrites: 'on success', joins: false },
  'fenced.token': { rewrites: 'never', joins: false },

  'multi.acquire': { rewrites: 'on success', joins: false },

  'mutex.acquire': { rewrites: 'on success', joins: false },
  'mutex.release': { rewrites: 'on repeat', joins: false },
  'mutex.renew': { rewrites: 'on success', joins: false },
  'mutex.inspect': { rewrites: 'never', joins: false },
  'mutex.force': { rewrites: 'on success', joins: false },

  'read.acquire': { rewrites: 'on success', joins: ifLeaseIsLong },
  'read.leave': { rewrites: 'on success', joins: always },
  'read.release': { rewrites: 'on repeat', joins: ifNoMinHold },
  'read.renew': { rewrites: 'on success', joins: ifTtlIsLong },
  'read.inspect': { rewrites: 'never', joins: ifClockIsCurrent },
  'read.force': { rewrites: 'on success', joins: always },
  'write.acquire': { rewrites: 'on success', joins: ifLeaseIsLong },
  'write.leave': { rewrites: 'on success', joins: always },
  'write.release': { rewrites: 'on repeat', joins: ifNoMinHold },
  'write.renew': { rewrites: 'on success', joins: ifTtlIsLong },
  'write.inspect': { rewrites: 'never', joins: ifClockIsCurrent },
  'write.force': { rewrites: 'on success', joins: always },

  'semaphore.acquire': { rewrites: 'on success', joins: always },
  'semaphore.end': { rewrites: 'on success', joins: always },
  'semaphore.add': { rewrites: 'on success', joins: always },
  'semaphore.drain': { rewrites: 'on success', joins: always },
  'semaphore.set': { rewrites: 'on success', joins: ifClockIsCurrent },
  'semaphore.delete': { rewrites: 'on success', joins: always },
  'semaphore.inspect': { rewrites: 'never', joins: ifClockIsCurrent },

  'permits.acquire': { rewrites: 'on success', joins: ifLeaseIsLong },
  'permits.release': { rewrites: 'on repeat', joins: ifNoMinHold },
  'permits.renew': { rewrites: 'on success', joins: ifTtlIsLong },
  'permits.releaseByIds': { rewrites: 'on success', joins: ifClockIsCurrent },
  'permits.update': { rewrites: 'on success', joins: ifClockIsCurrent },
  'permits.ttl': { rewrites: 'never', joins: ifClockIsCurrent },
  'permits.count': { rewrites: 'never', joins: ifClockIsCurrent },
  'permits.set': { rewrites: 'on success', joins: always },
  'permits.try-set': { rewrites: 'on success', joins: always },
  'permits.add': { rewrites: 'on success', joins: always },

  'latch.set': { rewrites: 'on success', joins: false },
  'latch.countDown': { rewrites: 'on success', joins: false },
  'latch.cancel': { rewrites: 'on success', joins: false },
  'latch.delete': { rewrites: 'on success', joins: false },
  'latch.inspect': { rewrites: 'never', joins: false },

  'tick.claim': { rewrites: 'on success', joins: false },
  'tick.inspect': { rewrites: 'never', joins: false },
  'record.inspect': { rewrites: 'never', joins: false },
  'record.replace': { rewrites: 'on success', joins: false },
  'clock.inspect': { rewrites: 'never', joins: false },

  'reservation.set': { rewrites: 'never', joins: false },
}

const IS_REFUSAL: Readonly<Record<Outcome, boolean>> = {
  ahead: true,
  badToken: true,
  busy: true,
  dead: true,
  gone: true,
  lost: true,
  none: true,
  queued: true,
  reserved: true,
  taken: true,
  uninitialised: true,
  wrongType: true,

  added: false,
  counted: false,
  deferred: false,
  deleted: false,
  drained: false,
  ended: false,
  exists: false,
  free: false,
  freed: false,
  granted: false,
  held: false,
  kept: false,
  known: false,
  left: false,
  marked: false,
  missing: false,
  ours: false,
  overflow: false,
  released: false,
  renewed: false,
  set: false,
  skipped: false,
  theirs: false,
  unannounced: false,
  undone: false,
  updated: false,
}

/** Applies {@link Treatment.rewrites}. `isRepeat` says whether an earlier attempt may have taken effect. */
export function mustRewrite(operation: RowOperation, reply: object, isRepeat: boolean): boolean {
  switch (isCheck(operation) ? 'never' : TREATMENTS[operation.op].rewrites) {
    case 'never':
      return false
    case 'on success':
      return outcomesOf(reply as Reply).some((outcome) => !IS_REFUSAL[outcome])
    case 'on repeat':
      return isRepeat && !outcomesOf(reply as Reply).includes('taken')
    case 'always':
      return true
  }
}

/** See {@link Treatment.joins}. */
export function joinRuleOf<N extends Op>(op: N): JoinRule<OperationOf[N]> | false {
  return TREATMENTS[op].joins
}

function outcomesOf(reply: Reply): readonly Outcome[] {
  return 'results' in reply ? reply.results : [reply.outcome]
}
