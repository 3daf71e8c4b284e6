import { describe, expect, test } from 'vitest'
import type { ExclusiveLock, Lease, WakeupEvent } from '../../src/index.js'
import { causeBesidesPolls, hear, sleeps } from './hear.js'
import { turns, Watched } from './together.js'
import { lockOf, TRAITS, type KindStage } from './world.js'
import { wakeup } from './event-fields.js'

/** A mutex polls beside its messages. After so many looks its pauses are longer than a release takes to be heard of. */
const LOOKS = 8
/** So many looks in the time that a test waits for something: only a `pollInterval` of its own makes them. */
const POLLS = 4

/** Whether waiters of this kind are told of releases there. */
function tells({ stage, kind }: KindStage): boolean {
  return stage.messages && TRAITS[kind].told
}

/** Resolves when a waiter sleeps, so that only the next release wakes it, and by its message where there is one. */
async function asleep(its: KindStage, wakeups: readonly WakeupEvent[], mine: ExclusiveLock) {
  const { stage, kind } = its
  if (kind === 'mutex') await stage.world.until(() => wakeups.length >= LOOKS, 'its pauses are long')
  if (tells(its)) await sleeps(stage.world, wakeups, () => mine.tryAcquire())
  else await stage.world.until(() => wakeups.length > 0, 'it waits')
}

/** The queue of a process, and how waiters learn that the lock may be free. */
export function waiting(its: KindStage): void {
  const { stage, kind, lock } = its

  describe('callers of one process wait in line', () => {
    test('and get the lock in the order in which they came', async () => {
      const name = stage.name()
      const mine = await lock(name)
      const lease = await mine.acquire()
      const order: number[] = []
      const waiters = [0, 1, 2, 3, 4].map((i) =>
        mine.using(async () => {
          order.push(i)
          await turns()
        }),
      )
      await stage.world.pass(20)
      await lease.release()
      await stage.world.settled(Promise.all(waiters))
      expect(order).toEqual([0, 1, 2, 3, 4])
    })

    test('through any of their lock objects', async () => {
      const name = stage.name()
      const holdfast = await stage.world.holdfast()
      const order: number[] = []
      await stage.world.settled(
        Promise.all(
          [0, 1, 2, 3].map((i) =>
            lockOf(kind, holdfast, name).using({ waitTime: 20_000 }, () => order.push(i)),
          ),
        ),
      )
      expect(order).toEqual([0, 1, 2, 3])
    })

    test('and a newcomer joins the tail, also in the tick of the release', async () => {
      const name = stage.name()
      const mine = await lock(name)
      const lease = await mine.acquire()
      const order: string[] = []
      const waiter = mine.using(() => order.push('waiter'))
      await stage.world.pass(20)
      const released = lease.release()
      const newcomer = mine.using({ waitTime: 20_000 }, () => order.push('newcomer'))
      await stage.world.settled(Promise.all([released, waiter, newcomer]))
      expect(order).toEqual(['waiter', 'newcomer'])
    })

    stage.slow('callers of one process wait each for no longer than its own waitTime', async () => {
      const name = stage.name()
      const lease = await (await lock(name)).acquire()
      const mine = await lock(name)
      const first = new Watched(mine.acquire())
      const second = new Watched(mine.acquire({ waitTime: 2_200 }))
      const third = new Watched(mine.tryAcquire({ waitTime: 2_000 }))
      const fourth = new Watched(mine.acquire())
      expect(await stage.world.settled(third.promise)).toBeNull()
      await expect(stage.world.settled(second.promise)).rejects.toMatchObject({
        code: 'HOLDFAST_WAIT_TIMEOUT',
      })
      expect([first.state, fourth.state]).toEqual(['pending', 'pending'])
      await lease.release()
      await (await stage.world.settled(first.promise)).release()
      await stage.world.settled(fourth.promise)
    })

    test.for([
      ['head', 0, [1, 2]],
      ['middle', 1, [0, 2]],
      ['tail', 2, [0, 1]],
    ] as const)('and keep their order when the %s goes', async ([, gone, rest]) => {
      const name = stage.name()
      const lease = await (await lock(name)).acquire()
      const mine = await lock(name)
      const controllers = [0, 1, 2].map(() => new AbortController())
      const order: number[] = []
      const waiters = controllers.map(({ signal }, i) => mine.using({ signal }, () => order.push(i)))
      await stage.world.pass(20)
      controllers[gone]?.abort(new Error('gone'))
      await expect(waiters[gone]).rejects.toThrow('gone')
      await lease.release()
      await stage.world.settled(Promise.all(rest.map((i) => waiters[i])))
      expect(order).toEqual(rest)
    })

    test('a head that goes in the tick of the release does not take the wake-up with it', async () => {
      const name = stage.name()
      const lease = await (await lock(name)).acquire()
      const mine = await lock(name)
      const controller = new AbortController()
      const head = new Watched(mine.acquire({ signal: controller.signal }))
      const next = mine.acquire()
      await stage.world.pass(30)
      const released = lease.release()
      controller.abort(new Error('gone'))
      await expect(head.promise).rejects.toThrow('gone')
      await released
      expect((await stage.world.settled(next)).held).toBe(true)
    })

    test('nothing is left of them afterwards', async () => {
      const name = stage.name()
      const holdfast = await stage.world.holdfast()
      const mine = lockOf(kind, holdfast, name)
      const lease = await mine.acquire()
      const controller = new AbortController()
      const waiters = [
        mine.acquire({ signal: controller.signal }),
        mine.acquire({ waitTime: 30 }),
        mine.tryAcquire({ waitTime: 40 }),
      ].map((attempt) => new Watched<Lease | null>(attempt))
      // Each waiter of a fair lock has a queue of its own, once it is told to wait.
      expect(holdfast.stats()).toMatchObject({
        held: 1,
        waiting: 3,
        ...(kind === 'fair' ? {} : { contests: 1 }),
      })
      await stage.world.pass(60)
      controller.abort()
      await stage.world.settled(Promise.allSettled(waiters.map(({ promise }) => promise)))
      await lease.release()
      // What those who gave up leave behind may be taken back over other connections.
      await stage.world.until(() => holdfast.stats().compensating === 0, 'nothing is left to be done')
      expect(holdfast.stats()).toEqual({
        held: 0,
        waiting: 0,
        contests: 0,
        pending: 0,
        compensating: 0,
        queues: 0,
      })
    })
  })

  describe('a waiter is woken', () => {
    test('by the message of the release', async () => {
      const name = stage.name()
      const lease = await (await lock(name)).acquire()
      const wakeups = hear('holdfast:wakeup', name)
      const mine = await lock(name)
      const waiter = mine.acquire()
      await asleep(its, wakeups, mine)
      await lease.release()
      await stage.world.settled(waiter)
      if (tells(its)) expect(wakeups.at(-1)).toEqual(wakeup(name, 'message'))
      else expect(['message', 'poll']).toContain(wakeups.at(-1)?.cause)
    })

    test('by the message of a forced release', async () => {
      const name = stage.name()
      await (await lock(name)).acquire()
      const wakeups = hear('holdfast:wakeup', name)
      const mine = await lock(name)
      const waiter = mine.acquire()
      await asleep(its, wakeups, mine)
      await (await lock(name)).forceRelease()
      await stage.world.settled(waiter)
      if (tells(its)) expect(wakeups.at(-1)?.cause).toBe('message')
    })

    stage.slow(
      "a waiter is woken by the end of the holder's TTL, when the holder is gone without a word",
      async () => {
        const outlast = async () => {
          const name = stage.name()
          const lease = await (await lock(name)).acquire({ leaseTime: 1_500 })
          const wakeups = hear('holdfast:wakeup', name)
          const next = await stage.world.settled((await lock(name)).acquire())
          expect(lease.held).toBe(false)
          expect(next.held).toBe(true)
          return wakeups.at(-1)?.cause
        }
        if (tells(its)) expect(await causeBesidesPolls(outlast)).toBe(stage.sessions ? 'message' : 'expiry')
        else await outlast()
      },
    )

    test('by its own pollInterval, when the key is gone without a message', async () => {
      const name = stage.name()
      await (await lock(name)).acquire()
      const wakeups = hear('holdfast:wakeup', name)
      const waiter = (await lock(name)).acquire({ pollInterval: 30 })
      const polls = (): number => wakeups.filter(({ cause }) => cause === 'poll').length
      await stage.world.until(() => polls() >= POLLS, 'it polls again and again')
      await stage.world.remove(name)
      await stage.world.settled(waiter)
      // What listening begins with is a look of its own, which comes when the connection is there.
      if (!stage.sessions) expect(['poll', 'resync']).toContain(wakeups.at(-1)?.cause)
    })

    test('by a look within five seconds, when all messages are lost', async () => {
      // Real seconds are not worth it: the clock is the same code everywhere.
      if (stage.world.server !== undefined) return
      const name = stage.name()
      const startMs = stage.world.now()
      await (await lock(name)).acquire()
      const waiter = (await lock(name)).acquire()
      await stage.world.pass(40)
      await stage.world.remove(name)
      await stage.world.settled(waiter)
      expect(stage.world.now() - startMs).toBeLessThanOrEqual(5_100)
    })
  })

  stage.slow('a waiter that has subscribed sleeps; a mutex also polls', async () => {
    const name = stage.name()
    const lease = await (await lock(name)).acquire()
    const wakeups = hear('holdfast:wakeup', name)
    const waiter = (await lock(name)).acquire()
    const silence = async () => {
      const before = wakeups.length
      await stage.world.pass(400)
      return wakeups.length === before
    }
    if (tells(its)) await stage.world.until(silence, 'it sleeps')
    else await stage.world.until(() => wakeups.filter(({ cause }) => cause === 'poll').length > 5, 'it polls')
    await lease.release()
    await stage.world.settled(waiter)
  })

  test('a release that comes between the attempt and the confirmed subscription is not missed', async () => {
    const name = stage.name()
    const [holder, waiter] = [await lock(name), await lock(name)]
    for (let i = 0; i < 20; i++) {
      const lease = await holder.acquire()
      const next = waiter.acquire()
      await turns(i % 5)
      await lease.release()
      await (await stage.world.settled(next)).release()
    }
  })

  stage.keyed('a holder without a TTL is diagnosed once, and met when it is gone', async () => {
    const name = stage.name()
    await (await lock(name)).acquire()
    await stage.world.persist(name)
    const diagnoses = hear('holdfast:diagnosis', name)
    const attempt = new Watched((await lock(name)).acquire({ pollInterval: 10 }))
    const told = () => diagnoses.filter((diagnosis) => diagnosis.kind !== 'members')
    await stage.world.until(() => told().length > 0, 'the diagnosis is made')
    await stage.world.pass(40)
    expect(told()).toMatchObject([{ lock: name, kind: 'no-ttl' }])
    await stage.world.remove(name)
    await stage.world.settled(attempt.promise)
  })
}

/** The same on a real server: subscriptions, and life without them. */
export function subscribing(its: KindStage): void {
  const { stage, kind, lock } = its
  const channelOf = (name: string) => `${TRAITS[kind].channel}:{${name}}`
  const subscribers = (name: string) => stage.server.listeners(channelOf(name))

  stage.slow('waiters of one process share one subscription, which ends with them', async () => {
    if (stage.world.server === undefined) return
    const name = stage.name()
    const lease = await (await lock(name)).acquire()
    const mine = await lock(name)
    const waiters = Array.from({ length: 20 }, () => mine.using(() => turns()))
    await stage.world.until(async () => (await subscribers(name)) === 1, 'the channel is subscribed')
    await stage.world.pass(30)
    expect(await subscribers(name)).toBe(1)
    await lease.release()
    await Promise.all(waiters)
    await stage.world.until(async () => (await subscribers(name)) === 0, 'the channel is unsubscribed')
  })

  test('a lock that is free costs no subscription', async () => {
    if (stage.world.server === undefined) return
    const name = stage.name()
    const mine = await lock(name)
    const before = await stage.world.operations()
    for (let i = 0; i < 5; i++) await mine.using(() => turns())
    expect(await subscribers(name)).toBe(0)
    expect(await stage.world.operations()).toBe(before + 10)
  })

  test('messages may come over a client of the user, which stays open', async () => {
    if (stage.world.server === undefined) return
    const name = stage.name()
    const subscriber = await stage.server.forMessages()
    if (subscriber === undefined) return
    const lease = await (await lock(name)).acquire()
    const wakeups = hear('holdfast:wakeup', name)
    const holdfast = await stage.world.holdfast({ subscriber })
    const mine = lockOf(kind, holdfast, name)
    const waiter = mine.acquire()
    await asleep(its, wakeups, mine)
    expect(await subscribers(name)).toBe(1)
    await lease.release()
    await (await waiter).release()
    if (tells(its)) expect(wakeups.at(-1)?.cause).toBe('message')
    await holdfast.close()
    const again = await lock(name, { subscriber })
    const held = await again.acquire()
    const next = again.acquire()
    await stage.world.until(async () => (await subscribers(name)) === 1, 'it is still open')
    await held.release()
    await (await next).release()
  })

  test("without a subscriber waiters poll: { subscriber: 'off' }", async () => {
    if (stage.world.server === undefined) return
    const name = stage.name()
    const lease = await (await lock(name)).acquire()
    const wakeups = hear('holdfast:wakeup', name)
    const waiter = (await lock(name, { subscriber: 'off' })).acquire()
    await stage.world.until(() => wakeups.length > 0, 'it polls')
    await lease.release()
    expect((await waiter).held).toBe(true)
    expect(await subscribers(name)).toBe(0)
    expect(new Set(wakeups.map(({ cause }) => cause))).toEqual(new Set(['poll']))
  })
}
