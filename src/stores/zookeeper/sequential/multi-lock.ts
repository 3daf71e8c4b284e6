import {
  abandon,
  countSendings,
  newDelivery,
  noteSendTimes,
  setAbandonListener,
  type Delivery,
} from '../../../engine/delivery.js'
import type { Handlers, MultiAcquire, MultiAcquireReply, MultiOperation } from '../../../engine/operations.js'
import type { Lines } from './handlers.js'
import type { Taken } from './locks.js'

/** Several locks at once: all are asked for at the same time, and given back unless all are had. */
export const multiHandlers: Handlers<MultiOperation, [Delivery, Lines], true> = {
  'multi.acquire': acquireAll,
  'multi.release': async ({ names, owner }, delivery, { locks }) => {
    const ended = names.map((name) => locks.release({ kind: 'lock', name, owner }, 0, delivery))
    return { results: (await Promise.all(ended)).map((left) => (left ? 'released' : 'gone')) }
  },
}

async function acquireAll(
  { names, owner, leaseMs }: MultiAcquire,
  delivery: Delivery,
  { locks }: Lines,
): Promise<MultiAcquireReply> {
  // Whoever holds one does not stand in the line of another.
  const wanted = { kind: 'lock', owner, leaseMs, count: 1, tokens: false, waits: false } as const
  const parts = names.map((name) => ({ name, delivery: newDelivery() }))
  setAbandonListener(delivery, () => {
    for (const part of parts) abandon(part.delivery)
  })
  const all = await Promise.allSettled(
    parts.map((part) => locks.acquire({ ...wanted, name: part.name }, part.delivery)),
  )
  setAbandonListener(delivery, undefined)
  countSendings(delivery, 1)
  noteSendTimes(
    delivery,
    Math.min(...parts.map((part) => part.delivery.firstSentAtMs)),
    Math.max(...parts.map((part) => part.delivery.lastSentAtMs)),
  )
  const index = all.findIndex((one) => !isGranted(one))
  const inTheWay = all[index]
  if (inTheWay === undefined) return { outcome: 'granted' }
  // What cannot be given back now is given back in the background.
  const taken = names.filter((_, i) => all[i]?.status === 'rejected' || isGranted(all[i]))
  await Promise.allSettled(
    taken.map((name) => locks.release({ kind: 'lock', name, owner }, 0, newDelivery())),
  )
  if (inTheWay.status === 'rejected') throw inTheWay.reason
  const { value } = inTheWay
  if (value.outcome === 'foreign') return { outcome: 'foreign', index }
  const { ttlMs, holder } = 'holder' in value ? value : { ttlMs: -1, holder: '' }
  return { outcome: 'busy', index, ttlMs, holder }
}

function isGranted(one: PromiseSettledResult<Taken> | undefined): boolean {
  return one?.status === 'fulfilled' && one.value.outcome === 'granted'
}
