import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Holdfast, HoldfastOptions, RedLock } from '../../src/index.js'
import { collectEvents, collectWarnings, untilAsleep } from './events.js'
import type { RedLockEnvironment } from './red-lock-environment.js'
import { ConcurrencyGauge, eventLoopTurns, TrackedPromise } from './concurrency.js'
import { SHORT_LEASE_MS, LONG_MEMBER_TIMEOUT, OTHER_OWNER } from './harness.js'

/**
 * Many times what a vote needs to count once it was taken, also for a nested hold, which looks whether the one around it
 * has it again.
 */
const VOTE_CONFIRMATION_MS = 600

/** All that a lock over three servers promises. */
export function redLockSuite(openEnvironment: () => Promise<RedLockEnvironment>): void {
  let opened: RedLockEnvironment | undefined
  let count = 0
  const env = (): RedLockEnvironment => {
    if (opened === undefined) throw new Error('outside of a test')
    return opened
  }
  const newName = () => `red:${(count += 1)}`
  const setUp = async (name: string, options?: HoldfastOptions) => {
    const members = await env().newProcess(options)
    const [first] = members
    if (first === undefined) throw new Error('there is no server')
    return { members, first, red: first.redLock(name, members, LONG_MEMBER_TIMEOUT) }
  }
  const newRedLock = async (name: string, options?: HoldfastOptions): Promise<RedLock> =>
    (await setUp(name, options)).red
  const taken = async (name: string) => (await env().read(name)).map((one) => one !== undefined)
  const untilTaken = (name: string, expected: readonly boolean[]) =>
    env().until(async () => String(await taken(name)) === String(expected), `taken: ${String(expected)}`)
  /** A vote that was taken counts when a majority has confirmed itself since, which nothing tells from outside. */
  const untilAllVotesCount = async (name: string) => {
    await untilTaken(name, ALL)
    await env().advance(VOTE_CONFIRMATION_MS)
  }
  const NONE = [false, false, false]
  const ALL = [true, true, true]

  describe('RedLock', () => {
    beforeAll(async () => {
      opened = await openEnvironment()
    })
    afterAll(() => opened?.end())
    majority()
    contention()
    lease()
    inside()
    queries()
    members()
  })

  function majority(): void {
    test('takes all servers under one owner, and releases all', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const held = await red.acquire()
      expect(held).toMatchObject({ lock: name, held: true, holdCount: 1 })
      await untilTaken(name, ALL)
      expect(await env().read(name)).toEqual([0, 1, 2].map(() => ({ [held.owner]: 1 })))
      expect(held.remaining).toBeGreaterThan(20_000)
      expect(await held.release()).toBe('released')
      expect(held).toMatchObject({ held: false, holdCount: 0, remaining: 0 })
      await untilTaken(name, NONE)
    })

    test('is a new owner each time', async () => {
      const red = await newRedLock(newName())
      const first = await red.acquire()
      await first.release()
      const second = await red.acquire()
      expect(second.owner).not.toBe(first.owner)
    })

    for (const serverIndex of [0, 1, 2])
      test(`is had although somebody else has it on server ${serverIndex}, and leaves that alone`, async () => {
        const name = newName()
        await env().steal(serverIndex, name, OTHER_OWNER)
        const red = await newRedLock(name)
        const held = await red.acquire({ waitTime: 0 })
        expect(await held.release()).toBe('released')
        await untilTaken(
          name,
          [0, 1, 2].map((i) => i === serverIndex),
        )
        expect((await env().read(name))[serverIndex]).toEqual({ [OTHER_OWNER]: 1 })
      })

    test('is not had when somebody else has two of three; the third is given back', async () => {
      const name = newName()
      await env().steal(0, name, OTHER_OWNER)
      await env().steal(1, name, OTHER_OWNER)
      const { members: all, red } = await setUp(name)
      expect(await env().settled(red.tryAcquire())).toBeNull()
      // The third vote may still be on its way, and is given back when it is here.
      const isQuiet = (): boolean =>
        all.every((one) => {
          const { waiting, pending, compensating } = one.stats()
          return waiting + pending + compensating === 0
        })
      await env().until(isQuiet, 'nothing is on its way')
      await untilTaken(name, [true, true, false])
      await expect(env().settled(red.acquire({ waitTime: 0 }))).rejects.toMatchObject({
        code: 'HOLDFAST_WAIT_TIMEOUT',
        holder: OTHER_OWNER,
      })
    })

    test('shuts out, and is shut out by, plain locks on a majority', async () => {
      const name = newName()
      const { red, members } = await setUp(name)
      const [one, two] = (await env().newProcess()).map((holdfast) => holdfast.lock(name))
      const held = await red.acquire()
      await untilTaken(name, ALL)
      expect(await one?.tryAcquire()).toBeNull()
      await held.release()
      await untilTaken(name, NONE)
      await one?.acquire()
      expect(await red.tryUsing(() => 'in')).toEqual({ acquired: true, value: 'in' })
      await two?.acquire()
      expect(await env().settled(red.tryAcquire())).toBeNull()
      expect(members.map((member) => member.stats().compensating)).toEqual([0, 0, 0])
    })
  }

  function contention(): void {
    test('waits for its holder, and is woken by the release', async () => {
      const name = newName()
      const held = await newRedLock(name).then((red) => red.acquire())
      const red = await newRedLock(name)
      const wakeups = collectEvents('holdfast:wakeup', name)
      const waiting = new TrackedPromise(red.acquire())
      await untilAsleep(env(), wakeups, () => red.tryAcquire())
      expect(waiting.state).toBe('pending')
      await held.release()
      const next = await env().settled(waiting.promise)
      expect(next.held).toBe(true)
      expect(wakeups.at(-1)?.cause).toBe('message')
      await next.release()
    })

    test('waits no longer than waitTime, and leaves nothing behind', async () => {
      const name = newName()
      const held = await newRedLock(name).then((red) => red.acquire())
      const { red, members } = await setUp(name)
      await expect(env().settled(red.acquire({ waitTime: 700 }))).rejects.toMatchObject({
        code: 'HOLDFAST_WAIT_TIMEOUT',
        holder: held.owner,
      })
      expect(await env().settled(red.tryAcquire({ waitTime: 700 }))).toBeNull()
      const idle = { held: 0, waiting: 0, contests: 0, pending: 0, compensating: 0, queues: 0 }
      await env().until(
        () => members.every((member) => JSON.stringify(member.stats()) === JSON.stringify(idle)),
        'all members are idle',
      )
      await held.release()
    })

    test('ends its waiting when the signal aborts', async () => {
      const name = newName()
      await newRedLock(name).then((red) => red.acquire())
      const red = await newRedLock(name)
      const controller = new AbortController()
      const waiting = red.acquire({ signal: controller.signal })
      await env().advance(60)
      controller.abort(new Error('gone'))
      await expect(env().settled(waiting)).rejects.toThrow('gone')
    })

    test('callers of three processes: never two inside, and all get through', async () => {
      const name = newName()
      const reds = [await newRedLock(name), await newRedLock(name), await newRedLock(name)]
      const gauge = new ConcurrencyGauge()
      const callers = Array.from({ length: 24 }, (_, i) =>
        reds[i % 3]?.using(() => gauge.run(() => eventLoopTurns())),
      )
      await env().settled(Promise.all(callers))
      expect(gauge).toMatchObject({ peak: 1, total: 24 })
      await untilTaken(name, NONE)
    })

    test('an attempt that took a minority only sets off no others', async () => {
      const name = newName()
      await env().steal(0, name, OTHER_OWNER)
      await env().steal(1, name, OTHER_OWNER)
      const waiting = await Promise.all([newRedLock(name), newRedLock(name)])
      const wakeups = collectEvents('holdfast:wakeup', name)
      const controller = new AbortController()
      const ends = Promise.allSettled(waiting.map((red) => red.acquire({ signal: controller.signal })))
      await env().until(() => wakeups.length > 0, 'one of them looks again')
      // Once it listens, each gives the third one back once more and tells it.
      await env().advance(1_000)
      const before = wakeups.length
      await env().advance(1_000)
      expect(wakeups.length - before).toBeLessThan(3)
      controller.abort(new Error('enough'))
      await env().settled(ends)
    })
  }

  function lease(): void {
    test('outlives the loss of one server', async () => {
      const name = newName()
      const red = await newRedLock(name, { lockWatchdogTimeout: 2_000 })
      const held = await red.acquire()
      await untilTaken(name, ALL)
      await env().remove(1, name)
      await env().advance(1_100)
      expect(held).toMatchObject({ held: true, holdCount: 1 })
      expect(held.signal.aborted).toBe(false)
      expect(await held.release()).toBe('released')
    })

    test('takes a lost vote again, so that it outlives the next loss, too', async () => {
      const name = newName()
      const red = await newRedLock(name, { lockWatchdogTimeout: 2_000 })
      const other = await newRedLock(name)
      const held = await red.acquire()
      for (const serverIndex of [1, 2, 0, 1]) {
        await untilAllVotesCount(name)
        await env().remove(serverIndex, name)
      }
      await untilTaken(name, ALL)
      expect(await env().read(name)).toEqual([0, 1, 2].map(() => ({ [held.owner]: 1 })))
      expect(await env().settled(other.tryAcquire())).toBeNull()
      expect(held).toMatchObject({ held: true, holdCount: 1 })
      expect(await held.release()).toBe('released')
      await untilTaken(name, NONE)
    })

    test('takes a vote that it could not have at first, once that is free', async () => {
      const name = newName()
      await env().steal(0, name, OTHER_OWNER)
      const held = await newRedLock(name, { lockWatchdogTimeout: 2_000 }).then((red) => red.acquire())
      await env().advance(1_000)
      expect((await env().read(name))[0]).toEqual({ [OTHER_OWNER]: 1 })
      await env().remove(0, name)
      await untilAllVotesCount(name)
      await env().remove(1, name)
      await untilTaken(name, ALL)
      expect(held.held).toBe(true)
      expect(await held.release()).toBe('released')
      await untilTaken(name, NONE)
    })

    test('is not put together again after it was freed by force', async () => {
      const name = newName()
      const red = await newRedLock(name, { lockWatchdogTimeout: 2_000 })
      const held = await red.acquire()
      await untilTaken(name, ALL)
      expect(await (await newRedLock(name)).forceRelease()).toBe(true)
      await env().until(() => held.signal.aborted, 'the signal aborts')
      expect(held.signal.reason).toMatchObject({ reason: 'stolen', lock: name })
      await untilTaken(name, NONE)
      expect(await held.release()).toBe('stolen')
    })

    test('is lost with the second of three, once', async () => {
      const name = newName()
      const lost = collectEvents('holdfast:lost', name)
      const red = await newRedLock(name, { lockWatchdogTimeout: 2_000 })
      const held = await red.acquire()
      await untilTaken(name, ALL)
      await env().remove(1, name)
      await env().steal(2, name, OTHER_OWNER)
      await env().until(() => held.signal.aborted, 'the signal aborts')
      expect(held.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen', lock: name })
      expect(held).toMatchObject({ held: false, remaining: 0, holdCount: 0 })
      expect(lost).toMatchObject([{ owner: held.owner, reason: 'stolen' }])
      expect(await held.release()).toBe('stolen')
      await untilTaken(name, [false, false, true])
    })

    test('with a lease time ends by itself, and is not renewed', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const held = await red.acquire({ leaseTime: SHORT_LEASE_MS })
      expect(held.remaining).toBeLessThan(SHORT_LEASE_MS)
      await env().until(() => held.signal.aborted, 'the signal aborts')
      expect(held.signal.reason).toMatchObject({ reason: 'expired' })
      expect(await held.release()).toBe('expired')
    })

    test('extend lasts on a majority, also where one server has lost it', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const held = await red.acquire({ leaseTime: 5_000 })
      await untilTaken(name, ALL)
      await env().remove(0, name)
      await held.extend(60_000)
      expect(held.remaining).toBeGreaterThan(50_000)
      expect(await held.release()).toBe('released')
    })

    test('extend throws LeaseLostError when a majority has lost it', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const held = await red.acquire({ leaseTime: 5_000 })
      await untilTaken(name, ALL)
      await env().remove(0, name)
      await env().remove(1, name)
      await expect(held.extend(60_000)).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', lock: name })
      expect(held.held).toBe(false)
    })

    test('minHold closes a majority for the rest of it', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const held = await red.acquire({ minHold: 40_000 })
      expect(await held.release()).toBe('released')
      expect(await env().settled(red.tryAcquire())).toBeNull()
    })

    test('maxHold ends it', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const held = await red.acquire({ maxHold: 100 })
      await env().until(() => held.signal.aborted, 'the signal aborts')
      expect(held.signal.reason).toMatchObject({ reason: 'max-hold' })
      expect(await held.release()).toBe('released')
    })

    test('using tells a loss that its work did not notice', async () => {
      const name = newName()
      const red = await newRedLock(name)
      const work = red.using(async () => {
        await untilTaken(name, ALL)
        await env().remove(0, name)
        await env().remove(1, name)
        return 'the value'
      })
      await expect(work).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', value: 'the value' })
    })
  }

  function inside(): void {
    test('is entered once more inside', async () => {
      const name = newName()
      const { red } = await setUp(name)
      await red.using(async (outer) => {
        await untilTaken(name, ALL)
        const again = await red.using((inner) => [inner.holdCount, inner.owner])
        expect(again).toEqual([2, outer.owner])
        expect(outer).toMatchObject({ held: true, holdCount: 1 })
      })
      await untilTaken(name, NONE)
    })

    test('is entered, and held, by way of votes that were taken again', async () => {
      const name = newName()
      const { red, members } = await setUp(name, { lockWatchdogTimeout: 2_000 })
      const loseAll = async (): Promise<void> => {
        for (const serverIndex of [0, 1, 2]) {
          await untilAllVotesCount(name)
          await env().remove(serverIndex, name)
        }
        await untilTaken(name, ALL)
      }
      const outer = await red.acquire()
      await untilTaken(name, ALL)
      await outer.run(async () => {
        await loseAll()
        await red.using(async (inner) => {
          expect(inner.owner).toBe(outer.owner)
          await loseAll()
          await env().until(() => inner.holdCount === 2, 'it has a majority of the new votes, too')
          // On one server it is the lock of that name.
          expect(await members[1]?.lock(name).using(({ owner }) => owner)).toBe(outer.owner)
          expect(inner.held && outer.held).toBe(true)
        })
        expect(outer).toMatchObject({ held: true, holdCount: 1 })
      })
      expect(await outer.release()).toBe('released')
      await untilTaken(name, NONE)
    })

    test('is entered by way of a vote that joined while the work ran', async () => {
      const name = newName()
      const { red } = await setUp(name, { lockWatchdogTimeout: 2_000 })
      await env().steal(0, name, OTHER_OWNER)
      await red.using(async (outer) => {
        await env().remove(0, name)
        await untilAllVotesCount(name)
        await env().steal(1, name, OTHER_OWNER)
        const inside = red.using({ waitTime: 20_000 }, ({ owner }) => owner)
        expect(await env().settled(inside)).toBe(outer.owner)
        expect(outer.held).toBe(true)
      })
      await untilTaken(name, [false, true, false])
    })

    test('nested use gets in while others of the process wait', async () => {
      const name = newName()
      const { red } = await setUp(name)
      const order: string[] = []
      const outer = await red.acquire()
      const other = red.using(() => order.push('other'))
      await env().advance(60)
      await env().settled(outer.run(() => red.using(() => order.push('nested'))))
      await outer.release()
      await env().settled(other)
      expect(order).toEqual(['nested', 'other'])
    })

    test('explicitly, by within', async () => {
      const name = newName()
      const { red, first } = await setUp(name)
      const held = await red.acquire()
      expect(await red.using({ within: held }, (inner) => inner.holdCount)).toBe(2)
      const unrelated = await first.lock(newName()).acquire()
      await expect(red.acquire({ within: unrelated })).rejects.toThrow(/within must be a lease of/)
    })

    test('siblings inside take turns', async () => {
      const name = newName()
      const { red } = await setUp(name)
      const gauge = new ConcurrencyGauge()
      const work = red.using(() =>
        Promise.all([1, 2, 3].map(() => red.using(() => gauge.run(() => eventLoopTurns())))),
      )
      await env().settled(work)
      expect(gauge).toMatchObject({ peak: 1, total: 3 })
    })

    test('is one of the locks of a multi-lock', async () => {
      const [name, other] = [newName(), newName()]
      const { red, first, members } = await setUp(name)
      // The same one again: it is taken once.
      const multi = first.multiLock([
        first.lock(other),
        red,
        first.redLock(name, members, LONG_MEMBER_TIMEOUT),
      ])
      const held = await env().settled(multi.acquire())
      expect(held.leases.map(({ lock }) => lock)).toEqual([other, name])
      expect(await red.isLocked()).toBe(true)
      expect(await env().settled(red.tryAcquire())).toBeNull()
      expect(await env().settled(held.release())).toBe('released')
      await untilTaken(name, NONE)
    })
  }

  function queries(): void {
    test('isLocked, isHeldBy, remainingTime, forceRelease say what a majority says', async () => {
      const name = newName()
      const red = await newRedLock(name)
      expect([await red.isLocked(), await red.remainingTime(), await red.forceRelease()]).toEqual([
        false,
        0,
        false,
      ])
      await env().steal(0, name, OTHER_OWNER)
      expect([await red.isLocked(), await red.isHeldBy(OTHER_OWNER), await red.remainingTime()]).toEqual([
        false,
        false,
        0,
      ])
      await env().steal(2, name, OTHER_OWNER)
      expect([await red.isLocked(), await red.isHeldBy(OTHER_OWNER)]).toEqual([true, true])
      expect(await red.remainingTime()).toBeGreaterThan(40_000)
      expect(await red.forceRelease()).toBe(true)
      await untilTaken(name, NONE)
    })
  }

  function members(): void {
    test('refuses an empty list, one Holdfast twice, what is none, and unknown options', async () => {
      const { first, members } = await setUp(newName())
      expect(() => first.redLock('x', [])).toThrow(RangeError)
      expect(() => first.redLock('x', [first, first])).toThrow(RangeError)
      const none: unknown = [first, {}]
      expect(() => first.redLock('x', none as Holdfast[])).toThrow(TypeError)
      expect(() => first.redLock('x', first as unknown as Holdfast[])).toThrow(TypeError)
      expect(() => first.redLock('', members)).toThrow(RangeError)
      expect(() => first.redLock('x', members, { memberTimeout: 0 })).toThrow(RangeError)
      expect(() => first.redLock('x', members, { timeout: 5 } as object)).toThrow(/Unknown key 'timeout'/)
    })

    test('warns once when two of them are one server', async () => {
      const name = newName()
      const [first, second] = [await env().newProcess(), await env().newProcess()]
      const pair = [first[0], second[0], first[1]].filter((one) => one !== undefined)
      const diagnoses = collectEvents('holdfast:diagnosis', name)
      const warnings = collectWarnings(name)
      const red = pair[0]?.redLock(name, pair)
      expect(await env().settled(Promise.resolve(red?.tryAcquire()))).toBeDefined()
      await env().until(() => warnings.length > 0, 'it is told')
      await red?.tryAcquire()
      await env().advance(50)
      expect(warnings).toMatchObject([{ name: 'HoldfastWarning', code: 'HOLDFAST_MEMBERS' }])
      expect(diagnoses).toMatchObject([
        {
          kind: 'members',
          message: expect.stringMatching(/Members 0 and 1 .* are the same server/) as string,
        },
      ])
    })

    test('works over one server, as in development: the work is not told that it lost the lock', async () => {
      const name = newName()
      const [first, second, third] = [
        (await env().newProcess())[0],
        (await env().newProcess())[0],
        (await env().newProcess())[0],
      ]
      const members = [first, second, third].filter((one) => one !== undefined)
      const red = first?.redLock(name, members)
      for (const round of [1, 2])
        expect(await env().settled(Promise.resolve(red?.using((lease) => lease.held && round)))).toBe(round)
      expect(await red?.isLocked()).toBe(false)
    })

    test('says that an even number does not pay', async () => {
      const name = newName()
      const { members, first } = await setUp(name)
      const diagnoses = collectEvents('holdfast:diagnosis', name)
      const held = await first.redLock(name, members.slice(0, 2)).acquire()
      expect(diagnoses).toMatchObject([{ kind: 'members' }])
      await held.release()
    })

    test('is closed with the Holdfast that made it', async () => {
      const name = newName()
      const { red, first } = await setUp(name)
      const other = await newRedLock(name)
      await other.acquire()
      const waiting = new TrackedPromise(red.acquire())
      await env().advance(30)
      await env().settled(first.close({ drain: 0 }))
      await expect(env().settled(waiting.promise)).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
      await expect(red.acquire()).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
      await expect(red.isLocked()).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
    })
  }
}
