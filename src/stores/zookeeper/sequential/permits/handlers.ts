import type { Delivery } from '../../../../engine/engine.ts'
import type { Handlers, PermitsOperation } from '../../../../engine/operations.ts'
import type { Counters } from '../counters.ts'
import { addToTotal, setTotal, trySetTotal } from './totals.ts'
import type { Permits } from './permits.ts'

/** The operations of the permit semaphore, whose permits have ids and leases. */
export const permitsHandlers: Handlers<
  PermitsOperation,
  [Delivery, { readonly permits: Permits; readonly counters: Counters }],
  true
> = {
  'permits.acquire': (operation, delivery, { permits }) => permits.acquire(operation, delivery),
  'permits.release': async ({ name, owner }, delivery, { permits }) => ({
    outcome: (await permits.release(name, owner, delivery)) ? 'released' : 'gone',
  }),
  'permits.renew': (operation, delivery, { permits }) => permits.renew(operation, delivery),
  'permits.releaseByIds': (operation, delivery, { permits }) => permits.releaseByIds(operation, delivery),
  'permits.update': (operation, delivery, { permits }) => permits.update(operation, delivery),
  'permits.ttl': ({ name, id }, delivery, { permits }) => permits.remainingTime(name, id, delivery),
  'permits.count': ({ name }, delivery, { permits }) => permits.count(name, delivery),
  'permits.set': (operation, delivery, { counters }) => setTotal(counters, operation, delivery),
  'permits.try-set': (operation, delivery, { counters }) => trySetTotal(counters, operation, delivery),
  'permits.add': (operation, delivery, { counters }) => addToTotal(counters, operation, delivery),
}
