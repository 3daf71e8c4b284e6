/** An operation takes several requests on ZooKeeper, and can fail or be abandoned between them. */
import { expect, test } from 'vitest'
import { abandon, newDelivery } from '../../../../src/engine/engine.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import { tickNameOf } from '../../../../src/engine/operations/tick.ts'
import { ManualClock, NotHeldError, type Holdfast, type PermitSemaphore } from '../../../../src/index.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { answersSuite } from '../../../faults/answers.ts'
import { eventually } from '../../../support/eventually.ts'
import { openFixture } from './fixture.ts'

const fixture = startForSuite(openFixture)
const LEASED = { leaseTime: 600_000 }

/** Each row resolves to operations, of which the last must wait for a reply before it writes. */
const OPERATIONS: Record<string, (holdfast: Holdfast, name: string) => Promise<readonly Operation[]>> = {
  'forced-release': async (holdfast, name) => {
    const { owner } = await holdfast.lock(name).acquire(LEASED)
    return [{ op: 'lock.force', name, owners: [owner] }]
  },
  'release-by-id': async (holdfast, name) => {
    const { ids } = await holdfast.permitSemaphore(name, { permits: 1 }).acquire(LEASED)
    return [{ op: 'permits.releaseByIds', name, ids, all: true }]
  },
  'hand-off': async (holdfast, name) => {
    const { owner } = await holdfast.fencedLock(name).acquire(LEASED)
    const hold = { name, owner, leaseMs: LEASED.leaseTime }
    return [
      { op: 'fenced.acquire', ...hold, count: 2 },
      { op: 'lock.pass', ...hold, nextOwner: 'next' },
    ]
  },
}

async function holdersOf(holdfast: Holdfast, name: string): Promise<readonly string[]> {
  const reply = await engineOf(holdfast).execute({ op: 'list.describe', name }, newDelivery())
  return reply.outcome === 'held' ? [...reply.holders.keys()] : []
}

test.for(Object.entries(OPERATIONS))(
  'a %s that is abandoned before its write changes nothing',
  async ([name, prepare]) => {
    const { holdfast, cable } = await fixture().proxied()
    const operations = await prepare(holdfast, name)
    const holders = await holdersOf(holdfast, name)
    const reply = cable.holdReply(new RegExp(name))
    let delivery = newDelivery()
    const results = Promise.allSettled(
      operations.map((operation) => engineOf(holdfast).execute(operation, (delivery = newDelivery()))),
    )
    await reply.reached
    abandon(delivery)
    expect(delivery.sends).toBe(0)
    reply.release()
    await results
    expect(await holdersOf(holdfast, name)).toEqual(holders)
  },
)

test.for<[string, RegExp, (owner: string) => Operation]>([
  [
    'permit',
    /\/leases/,
    (owner) => ({ op: 'permits.acquire', name: 'permit', owner, leaseMs: 600_000, total: undefined }),
  ],
  [
    'tick',
    /holdfast_tick/,
    (owner) => ({ op: 'tick.claim', name: tickNameOf('job'), owner, atMs: 1, toleranceMs: 0 }),
  ],
])(
  'a request for a %s that is abandoned during its read leaves it to the next caller',
  async ([, read, request]) => {
    const { holdfast, cable } = await fixture().proxied()
    await holdfast.permitSemaphore('permit').trySet(1)
    const reply = cable.holdReply(read)
    const delivery = newDelivery()
    const result = Promise.allSettled([engineOf(holdfast).execute(request('a'.repeat(32)), delivery)])
    await reply.reached
    abandon(delivery)
    expect(delivery.sends).toBe(0)
    reply.release()
    await result
    expect(await engineOf(holdfast).execute(request('b'.repeat(32)), newDelivery())).toMatchObject({
      outcome: 'granted',
    })
  },
)

test('a hand-off that is abandoned after its write leaves the node to the holder that releases it', async () => {
  const { holdfast, cable } = await fixture().proxied()
  const name = 'late-hand-off'
  const lease = await holdfast.lock(name).acquire(LEASED)
  const reply = cable.holdReply(/late-hand-off/)
  const delivery = newDelivery()
  const handOff = { op: 'lock.pass', name, owner: lease.owner, nextOwner: 'next', leaseMs: 600_000 } as const
  const result = Promise.allSettled([engineOf(holdfast).execute(handOff, delivery)])
  await reply.reached
  abandon(delivery)
  reply.release()
  await result
  expect(await lease.release()).toBe('released')
  expect(await fixture().nodes(name)).toEqual([])
})

test('a permit that an abandoned attempt was granted is deleted if the retry is refused', async () => {
  const holdfast = await fixture().holdfast()
  const name = 'refused-retry'
  const operation = {
    op: 'permits.acquire',
    name,
    owner: 'a'.repeat(32),
    leaseMs: 600_000,
    total: undefined,
  } as const
  await holdfast.permitSemaphore(name).trySet(1)
  await engineOf(holdfast).execute(operation, newDelivery())
  await holdfast.permitSemaphore(name).delete()
  expect(await engineOf(holdfast).execute(operation, newDelivery())).toEqual({ outcome: 'uninitialised' })
  await fixture().untilNodes(`${name}/leases`, 0)
})

test('a renewal that is answered after a hand-off does not bring the earlier hold back', async () => {
  const { holdfast, cable } = await fixture().proxied()
  const name = 'late-renewal'
  const { owner } = await holdfast.lock(name).acquire(LEASED)
  const engine = engineOf(holdfast)
  const reply = cable.holdReply(/late-renewal/)
  const handOff = engine.execute(
    { op: 'lock.pass', name, owner, nextOwner: 'next', leaseMs: 600_000 },
    newDelivery(),
  )
  await reply.reached
  const renewal = engine.execute({ op: 'lock.renew', holds: [{ name, owner }], ttlMs: 1 }, newDelivery())
  await eventually(() => cable.count(/late-renewal\/_c_[\w-]+lock-\d{10}/) === 2, 'the renewal is sent')
  reply.release()
  expect(await Promise.all([handOff, renewal])).toEqual([{ outcome: 'granted' }, { results: ['gone'] }])
})

test('a renewal that `updateLeaseTime` overtakes does not prolong the lease beyond its node', async () => {
  const { holdfast, cable } = await fixture().proxied()
  const name = 'overtaken-renewal'
  const semaphore = holdfast.permitSemaphore(name, { permits: 2 })
  const gone = await semaphore.acquire()
  const kept = await semaphore.acquire()
  const [goneId = '', keptId = ''] = [...gone.ids, ...kept.ids]
  await (await fixture().holdfast()).permitSemaphore(name).release(goneId)
  // The missing permit makes the next renewal of both take three round trips.
  const permitNode = /overtaken-renewal\/leases\//
  const reply = cable.holdReply(permitNode)
  await reply.reached
  const sentCount = cable.count(permitNode)
  const updatedAtMs = performance.now()
  const update = semaphore.updateLeaseTime(keptId, 10_000)
  await eventually(() => cable.count(permitNode) > sentCount, 'the update is sent')
  reply.release()
  expect(await update).toBe(true)
  await eventually(() => gone.signal.aborted, 'the renewal is answered')
  expect(kept.remaining).toBeLessThan(10_000)
  expect(kept.remaining + performance.now()).toBeGreaterThan(updatedAtMs + 9_000)
})

test.for<[string, (semaphore: PermitSemaphore, id: string) => Promise<unknown>, unknown]>([
  ['updateLeaseTime', (semaphore, id) => semaphore.updateLeaseTime(id, 600_000), false],
  ['remainingTime', (semaphore, id) => semaphore.remainingTime(id), 0],
  ['tryRelease', (semaphore, id) => semaphore.tryRelease([id]), 0],
  [
    'release',
    (semaphore, id) => semaphore.release(id).catch((error: unknown) => error),
    expect.any(NotHeldError),
  ],
])(
  '`%s` reports that a permit is gone if its lease ends before the first reply',
  async ([method, call, result]) => {
    const clock = new ManualClock(Date.now())
    const { holdfast, cable } = await fixture().proxied({ clock, identity: false })
    const name = `ending-${method}`
    const semaphore = holdfast.permitSemaphore(name, { permits: 1 })
    const lease = await semaphore.acquire({ leaseTime: 500 })
    const reply = cable.holdReply(new RegExp(`${name}/leases`))
    const calling = call(semaphore, lease.owner)
    await reply.reached
    await clock.advance(501)
    await fixture().untilNodes(`${name}/leases`, 0)
    reply.release()
    expect(await calling).toEqual(result)
    expect(lease.held).toBe(false)
  },
)

test('a multi-lock that is refused one member and cannot release the other reports `unknown`', async () => {
  const { holdfast, cable } = await fixture().proxied({ zookeeper: { maxEphemeralBytes: 500 } })
  // Only the deletion names the node with its sequence number.
  const deletion = cable.holdRequest(/\/granted\/_c_[\w-]+lock-\d{10}/)
  const names = ['too long'.repeat(100), 'granted']
  const result = engineOf(holdfast).execute(
    { op: 'multi.acquire', names, owner: 'owner', leaseMs: 600_000 },
    newDelivery(),
  )
  await deletion.reached
  cable.cutClients()
  await expect(result).rejects.toMatchObject({ outcome: 'unknown' })
  await fixture().untilNodes('granted', 0)
})

answersSuite(() => fixture().server, { lacks: ['mutex', 'semaphore'] })
