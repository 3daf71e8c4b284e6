/** What each operation needs, so that a failover, a restart or an eviction gives no lock a second holder. */
import type { Operation } from '../../engine/operations.ts'

/**
 * - `acquire`: a `grant` that starts new work, and so must also pass the check for restarts and evictions.
 * - `grant`: replicas confirm it if the reply is `granted`.
 * - `hand-off`: a `grant` that ends another hold. Unconfirmed, it is followed by that hold's `release`.
 * - `renewal`: replicas confirm it, unless `replication.renewals` is off. It is also a `check`.
 * - `check`: it keeps the server's reading fresh, so that a holder learns of evictions.
 * - `restriction`: replicas confirm it whatever the reply, because its loss would let more callers in.
 * - `release`: it waits for no replica, and is repeated after a reconnection instead.
 *
 * A script that replicas confirm must write when it is repeated too: see `replication/always-writing.ts`.
 */
export type Need =
  | 'acquire'
  | 'grant'
  | 'hand-off'
  | 'renewal'
  | 'check'
  | 'restriction'
  | 'release'
  | 'nothing'

type Row<O> = Need | ((operation: O, confirmsRenewals: boolean) => Need)

const acquireOrReenter: Row<{ readonly count: number }> = ({ count }) => (count > 1 ? 'renewal' : 'acquire')
const renewOrCheck: Row<{ readonly ttlMs: number }> = ({ ttlMs }) => (ttlMs > 0 ? 'renewal' : 'check')
const restrictIfNegative: Row<{ readonly permits: number }> = ({ permits }) =>
  permits < 0 ? 'restriction' : 'nothing'

/** The need of each operation, or the function that finds it. */
export const NEEDS: { readonly [O in Operation as O['op']]: Row<O> } = {
  'lock.acquire': acquireOrReenter,
  'lock.pass': 'hand-off',
  'lock.transfer': 'grant',
  'lock.renew': renewOrCheck,
  'lock.release': 'release',
  'lock.leave': 'nothing',
  'lock.force': 'nothing',
  'lock.inspect': 'nothing',
  'spin.release': 'release',
  'spin.force': 'nothing',
  'fair.acquire': 'acquire',
  'fair.release': 'release',
  'fair.abandon': 'release',
  'fair.skip': 'nothing',
  'fair.force': 'nothing',
  // A re-entry issues a token, so it is confirmed in any case. A failover could otherwise issue that token again.
  'fenced.acquire': ({ count }, confirmsRenewals) =>
    count <= 1 ? 'acquire' : confirmsRenewals ? 'renewal' : 'grant',
  'fenced.pass': 'hand-off',
  'fenced.raise': 'nothing',
  'fenced.token': 'nothing',
  'multi.acquire': 'acquire',
  'multi.release': 'release',
  'mutex.acquire': 'acquire',
  'mutex.renew': renewOrCheck,
  'mutex.release': 'release',
  'mutex.force': 'nothing',
  'mutex.inspect': 'nothing',
  'read.acquire': acquireOrReenter,
  'read.renew': renewOrCheck,
  'read.release': 'release',
  'read.leave': 'nothing',
  'read.force': 'nothing',
  'read.inspect': 'nothing',
  'write.acquire': acquireOrReenter,
  'write.renew': renewOrCheck,
  'write.release': 'release',
  'write.leave': 'nothing',
  'write.force': 'nothing',
  'write.inspect': 'nothing',
  'semaphore.acquire': 'acquire',
  'semaphore.end': 'release',
  'semaphore.add': restrictIfNegative,
  'semaphore.drain': 'restriction',
  'semaphore.set': 'nothing',
  'semaphore.delete': 'nothing',
  'semaphore.inspect': 'nothing',
  'permits.acquire': 'acquire',
  'permits.renew': renewOrCheck,
  'permits.update': 'renewal',
  'permits.release': 'release',
  'permits.releaseByIds': 'release',
  'permits.set': 'restriction',
  'permits.add': restrictIfNegative,
  'permits.try-set': 'nothing',
  'permits.ttl': 'nothing',
  'permits.count': 'nothing',
  // Only a release request overwrites a latch, and it is advice.
  'latch.set': ({ overwrites }) => (overwrites === true ? 'nothing' : 'restriction'),
  'latch.countDown': 'nothing',
  'latch.cancel': 'nothing',
  'latch.delete': 'nothing',
  'latch.inspect': 'nothing',
  'tick.claim': 'grant',
  'tick.inspect': 'nothing',
  'record.replace': 'grant',
  'record.inspect': 'nothing',
  'clock.inspect': 'nothing',
  'reservation.set': 'nothing',
  'waitlist.update': 'nothing',
  'list.describe': 'nothing',
  'server.identify': 'nothing',
  'presence.write': 'nothing',
  'presence.read': 'nothing',
  'presence.delete': 'nothing',
  'watch.notifications': 'nothing',
  'watch.snapshot': 'nothing',
  'watch.scan': 'nothing',
  'watch.readCheckpoints': 'nothing',
  'watch.writeCheckpoints': 'nothing',
}

/** `confirmsRenewals` is the option `replication.renewals`. */
export function needOf(operation: Operation, confirmsRenewals: boolean): Need {
  // The compiler cannot match the row's type to this operation, but the type of NEEDS guarantees it.
  const row = NEEDS[operation.op] as Row<Operation>
  const need = typeof row === 'string' ? row : row(operation, confirmsRenewals)
  return need === 'renewal' && !confirmsRenewals ? 'check' : need
}
