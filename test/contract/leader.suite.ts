import { once } from 'node:events'
import { describe, expect, test } from 'vitest'
import type { CurrentLeader, Holdfast, HoldfastOptions, Term } from '../../src/index.js'
import { hear } from './hear.js'
import { Watched } from './together.js'
import { BRIEF_MS, type Stage } from './world.js'

/** One leader among all who campaign. */
export function leaderSuite(stage: Stage): void {
  describe('Leader', () => {
    terms(stage)
    running(stage)
    observing(stage)
    stage.slowTests()
  })
}

function maker(stage: Stage) {
  return async (name = stage.name(), options?: HoldfastOptions) => {
    const holdfast = await stage.world.holdfast(options)
    return { name, holdfast, leader: holdfast.leader(name) }
  }
}

function terms(stage: Stage): void {
  const make = maker(stage)

  test('one leads, the other waits until it resigns, and has a higher token', async () => {
    const { name, leader } = await make()
    const other = await make(name)
    const first = await leader.campaign()
    const second = new Watched(other.leader.campaign())
    await stage.world.pass(30)
    expect([first.held, second.state]).toEqual([true, 'pending'])
    expect(await first.resign()).toBe('released')
    const next = await stage.world.settled(second.promise)
    expect(next.token).toBeGreaterThan(first.token)
    expect([first.held, next.held]).toEqual([false, true])
  })

  test.for(['resign', 'release', Symbol.asyncDispose] as const)(
    '%s aborts the signal before the release',
    async (end) => {
      const term = await (await make()).leader.campaign()
      const heldAtAbort: boolean[] = []
      term.signal.addEventListener('abort', () => heldAtAbort.push(term.held))
      await term[end]()
      expect(heldAtAbort).toEqual([true])
      expect(term.signal.reason).toMatchObject({ code: 'HOLDFAST_NOT_HELD', lock: term.lock })
    },
  )

  test('a listener of the signal may resign too', async () => {
    const term = await (await make()).leader.campaign()
    const inner = new Promise((resolve) =>
      term.signal.addEventListener('abort', () => resolve(term.resign())),
    )
    expect([await term.resign(), await inner]).toEqual(['released', 'released'])
  })

  test('a signal that is first read later gives the first cause', async () => {
    const { holdfast, leader } = await make()
    const resigned = await leader.campaign()
    await resigned.resign()
    const closed = await leader.campaign()
    const closing = holdfast.close()
    await closed.resign()
    await stage.world.settled(closing)
    expect([resigned.signal.reason, closed.signal.reason]).toMatchObject([
      { code: 'HOLDFAST_NOT_HELD' },
      { code: 'HOLDFAST_CLOSED' },
    ])
  })

  test('waits as long as it is told to, or until its signal aborts', async () => {
    const { name, leader } = await make()
    const other = await make(name)
    await leader.campaign()
    await expect(stage.world.settled(other.leader.campaign({ waitTime: 30 }))).rejects.toMatchObject({
      code: 'HOLDFAST_WAIT_TIMEOUT',
    })
    const controller = new AbortController()
    const waiting = new Watched(other.leader.campaign({ signal: controller.signal }))
    await stage.world.pass(20)
    controller.abort(new Error('enough'))
    await expect(waiting.promise).rejects.toThrow('enough')
  })

  test('refuses what is no option of waiting, before any operation', async () => {
    const { leader } = await make()
    const before = await stage.world.operations()
    for (const bad of [{ leaseTime: 5_000 }, { waitTime: -1 }, { pollInterval: 0 }]) {
      const [option = ''] = Object.keys(bad)
      await expect(leader.campaign(bad)).rejects.toThrow(option)
      await expect(leader.run(bad, () => 0)).rejects.toThrow(option)
    }
    await expect(leader.run('work' as never)).rejects.toThrow('The callback must be a function')
    for (const bad of [{ pollInterval: 0 }, { waitTime: 5 }, { signal: 7 }])
      expect(() => leader.observe(bad as object)).toThrow(Object.keys(bad)[0])
    expect(await stage.world.operations()).toBe(before)
  })

  test('is the fenced lock of that name, and lets it in again inside', async () => {
    const { name, holdfast, leader } = await make()
    const other = await make(name)
    await leader.run(async (term) => {
      expect(await other.holdfast.fencedLock(name).tryAcquire()).toBeNull()
      expect(await holdfast.fencedLock(name).using((inner) => inner.owner)).toBe(term.owner)
    })
  })

  stage.slow('nobody is told that a candidate waits for long: it is there to wait', async () => {
    const { name, leader } = await make()
    const other = await make(name, { longWait: 50 })
    const told = hear('holdfast:diagnosis', name)
    await leader.campaign()
    const waits = [
      other.leader.campaign({ waitTime: BRIEF_MS }),
      other.holdfast.fencedLock(name).acquire({ waitTime: BRIEF_MS }),
    ]
    await stage.world.settled(Promise.allSettled(waits))
    expect(told.filter(({ kind }) => kind === 'long-wait')).toHaveLength(1)
  })

  stage.slow('a term goes on, whatever the defaults of locks are', async () => {
    const { name, leader } = await make(undefined, {
      lockWatchdogTimeout: BRIEF_MS * 2,
      defaults: { leaseTime: BRIEF_MS, waitTime: 10 },
    })
    const term = await leader.campaign()
    await stage.world.pass(BRIEF_MS * 3)
    expect(term.held).toBe(true)
    const late = new Watched((await make(name, { defaults: { waitTime: 10 } })).leader.campaign())
    await stage.world.pass(200)
    expect(late.state).toBe('pending')
  })
}

function running(stage: Stage): void {
  const make = maker(stage)

  describe('run', () => {
    test('resigns when the callback has settled, and gives what it gave', async () => {
      const { leader } = await make()
      expect(await leader.run(({ token }) => token)).toBeGreaterThan(0)
      const failing = leader.run({ waitTime: 1_000 }, () => {
        throw new Error('of the work')
      })
      await expect(failing).rejects.toThrow('of the work')
      expect(await leader.current()).toBeUndefined()
    })

    test.for(['returns', 'throws'])(
      'aborts the signal before the release when the callback %s',
      async (end) => {
        const { leader } = await make()
        const seen: unknown[] = []
        const run = leader.run((term) => {
          term.signal.addEventListener('abort', () => seen.push(term.held, term.signal.reason))
          if (end === 'throws') throw new Error('the work failed')
        })
        await Promise.allSettled([run])
        expect(seen).toMatchObject([true, { code: 'HOLDFAST_NOT_HELD' }])
      },
    )

    test('rejects in a standby at close(), without the hint about a missing await', async () => {
      const { name, leader } = await make()
      const standby = await make(name)
      await leader.campaign()
      const run = standby.leader.run(() => 0).catch((error: unknown) => error)
      await stage.world.settled(standby.holdfast.close())
      expect(await run).toMatchObject({ code: 'HOLDFAST_CLOSED', lock: name })
      expect(String(await run)).not.toContain('await')
    })

    test('campaigns again after a loss, and runs the callback once more', async () => {
      const { name, holdfast, leader } = await make(undefined, { lockWatchdogTimeout: 1_500 })
      const terms: Term[] = []
      const work = leader.run(async (term) => {
        terms.push(term)
        if (terms.length > 1) return 'done'
        await once(term.signal, 'abort')
        throw new Error('interrupted')
      })
      await stage.world.until(() => terms.length === 1, 'it leads')
      await holdfast.fencedLock(name).forceRelease()
      expect(await stage.world.settled(work)).toBe('done')
      const [lost, last] = terms.map(({ token }) => token)
      expect(last).toBeGreaterThan(lost ?? Infinity)
      expect(terms[0]?.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
    })

    test('does not take a value for good that came after the loss', async () => {
      const { name, holdfast, leader } = await make(undefined, { lockWatchdogTimeout: 1_500 })
      const seen: number[] = []
      const work = leader.run(async ({ token, signal }) => {
        seen.push(token)
        if (seen.length === 1) await once(signal, 'abort')
        return token
      })
      await stage.world.until(() => seen.length === 1, 'it leads')
      await holdfast.fencedLock(name).forceRelease()
      expect(await stage.world.settled(work)).toBe(seen[1])
    })

    test('tells its callback at once that the Holdfast closes, and the next one leads as soon as it has ended', async () => {
      const { name, holdfast, leader } = await make()
      const other = await make(name)
      const reasons: unknown[] = []
      const work = leader.run(async ({ signal, held }) => {
        await once(signal, 'abort')
        reasons.push(signal.reason, held)
        return 'in order'
      })
      await stage.world.until(() => holdfast.stats().held === 1, 'it leads')
      const next = other.leader.campaign()
      // Without the signal the drain would have to be over first.
      const closed = holdfast.close({ drain: 1_000_000 })
      expect(await stage.world.settled(work)).toBe('in order')
      expect((await stage.world.settled(next)).held).toBe(true)
      await stage.world.settled(closed)
      expect(reasons).toMatchObject([{ code: 'HOLDFAST_CLOSED' }, true])
      await expect(leader.run(() => 0)).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
    })
  })
}

function observing(stage: Stage): void {
  const make = maker(stage)

  test('tells who leads, with the token of the term', async () => {
    const { name, leader } = await make()
    const other = await make(name)
    expect(await other.leader.current()).toBeUndefined()
    const { owner, token } = await leader.campaign()
    expect(await other.leader.current()).toMatchObject({
      owner,
      token,
      holdCount: 1,
      process: { pid: process.pid },
    })
  })

  test('observers hear who leads, at once and after each change', async () => {
    const { name, leader } = await make()
    const observer = await make(name)
    const controller = new AbortController()
    const { signal } = controller
    const told: (CurrentLeader | undefined)[] = []
    const watching = new Watched(
      (async () => {
        for await (const now of observer.leader.observe({ signal, pollInterval: 50 })) told.push(now)
      })(),
    )
    const tells = (token: number | undefined) =>
      stage.world.until(() => told.length > 0 && told.at(-1)?.token === token, `it tells of ${String(token)}`)
    await tells(undefined)
    for (let terms = 1; terms <= 2; terms += 1) {
      const term = await leader.campaign()
      await tells(term.token)
      expect(told.at(-1)?.owner).toBe(term.owner)
      await term.resign()
      await tells(undefined)
    }
    expect(told).toHaveLength(5)
    controller.abort(new Error('enough'))
    await expect(stage.world.settled(watching.promise)).rejects.toThrow('enough')
    await idle(observer.holdfast)
  })

  test('closing ends the observing', async () => {
    const { holdfast, leader } = await make()
    const changes = leader.observe()
    expect(await changes.next()).toEqual({ value: undefined, done: false })
    const next = new Watched(changes.next())
    await stage.world.settled(holdfast.close())
    await expect(stage.world.settled(next.promise)).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
  })

  async function idle(holdfast: Holdfast): Promise<void> {
    await stage.world.until(() => holdfast.stats().queues === 0, 'nothing is left')
  }
}
