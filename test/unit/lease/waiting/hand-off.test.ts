/** A lock that goes from one caller of a process to the next without being free in between. */
import { describe, expect, it, onTestFinished } from 'vitest'
import type { AcquireOptions, HoldfastOptions, Lease } from '../../../../src/index.js'
import { MemoryEngine } from '../../../../src/stores/memory/engine.js'
import { Runtime } from '../../../../src/lease/runtime.js'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.js'
import { resolveHoldfastOptions } from '../../../../src/options/options.js'
import { elsewhere, silence, stage, watched, type Stage } from '../../../support/staged-engine.js'

const verbs = ({ engine }: Stage): readonly string[] =>
  engine.asked.map(({ op }) => op.slice(op.indexOf('.') + 1))

/** A lease, and so many callers who wait for it in line; the engine has seen nothing yet. */
async function line(
  count: number,
  { holdfast, options }: { readonly holdfast?: HoldfastOptions; readonly options?: AcquireOptions } = {},
) {
  const scene = stage(holdfast)
  const lease = await scene.lock().acquire(options)
  const next = Array.from({ length: count }, () => watched(scene.lock().acquire(options)))
  await scene.clock.advance(5)
  scene.engine.asked.length = 0
  return { scene, lease, next }
}

describe('the next caller of the process', () => {
  it('takes over the owner without a command, in order, and the last one releases', async () => {
    const { scene, lease, next } = await line(3)
    expect(await lease.release()).toBe('released')
    for (const [i, { owner }] of [lease, lease, lease].entries()) {
      await scene.clock.advance(0)
      expect(next.map(({ settled }) => settled)).toEqual([0, 1, 2].map((other) => other <= i))
      const nextCaller = next[i]?.value as Lease
      expect(nextCaller).toMatchObject({ held: true, holdCount: 1, owner })
      expect(lease.held).toBe(false)
      expect(verbs(scene)).toEqual([])
      expect(await nextCaller.release()).toBe('released')
    }
    expect(verbs(scene)).toEqual(['release'])
    expect(scene.store.read('x').value).toBeUndefined()
    expect(scene.runtime.stats()).toEqual({ held: 0, waiting: 0, contests: 0, pending: 0, compensating: 0 })
  })

  it('is kept alive by the watchdog, and told of a loss, as any other', async () => {
    const { scene, lease, next } = await line(1)
    await lease.release()
    await scene.clock.advance(95_000)
    const nextCaller = next[0]?.value as Lease
    expect(nextCaller.held).toBe(true)
    expect(verbs(scene)).toContain('renew')
    await elsewhere(scene).forceRelease()
    await scene.clock.advance(15_000)
    expect(nextCaller.signal.aborted).toBe(true)
    expect(nextCaller.held).toBe(false)
  })

  it('asks for itself where hand-off is switched off', async () => {
    const { scene, lease, next } = await line(2, { holdfast: { handOff: false } })
    await lease.release()
    await scene.clock.advance(0)
    expect(next[0]?.value).toMatchObject({ held: true })
    expect(verbs(scene)).toEqual(['release', 'acquire'])
  })

  it.each([
    ['the holder wants the lock shut for a while', { minHold: 50 }, ['release', 'acquire']],
    ['the wait of the next one is over', { waitTime: 5 }, ['release']],
  ])('is not served so when %s', async (_, options, expected) => {
    const { scene, lease } = await line(1, { options })
    await lease.release()
    await scene.clock.advance(0)
    expect(verbs(scene)).toEqual(expected)
  })

  it('asks for itself after a message: the lock may have been taken by force', async () => {
    const { scene, lease, next } = await line(1)
    let answer = (): void => undefined
    scene.engine.direction = async ({ op }, run) => {
      if (op === 'lock.acquire') await new Promise<void>((resolve) => (answer = resolve))
      return run()
    }
    await elsewhere(scene).forceRelease()
    expect(await lease.release()).toBe('stolen')
    answer()
    await scene.clock.advance(0)
    expect(next[0]?.value).toMatchObject({ held: true })
    expect((next[0]?.value as Lease).owner).not.toBe(lease.owner)
  })

  it('who gave up in the tick of the release hands on to the one behind', async () => {
    const scene = stage()
    const lease = await scene.lock().acquire()
    const controller = new AbortController()
    const head = watched(scene.lock().acquire({ signal: controller.signal }))
    const next = watched(scene.lock().acquire())
    await scene.clock.advance(5)
    scene.engine.asked.length = 0
    void lease.release()
    controller.abort(new Error('gone'))
    await scene.clock.advance(0)
    expect(head.error).toMatchObject({ message: 'gone' })
    expect(next.value).toMatchObject({ held: true })
    expect(verbs(scene)).toEqual([])
  })
})

describe('with times of their own', () => {
  const options = { leaseTime: 2_000 }

  it('one command puts the next owner in the place of the last, for exactly its time', async () => {
    const { scene, lease, next } = await line(2, { options })
    await scene.clock.advance(2)
    expect(await lease.release()).toBe('released')
    await scene.clock.advance(0)
    const nextCaller = next[0]?.value as Lease
    expect(nextCaller.owner).not.toBe(lease.owner)
    expect(scene.store.read('x')).toMatchObject({
      value: { counts: new Map([[nextCaller.owner, 1]]) },
      expiresAtMs: scene.clock.now() + 2_000,
    })
    expect(await nextCaller.release()).toBe('released')
    await scene.clock.advance(0)
    expect(next[1]?.value).toMatchObject({ held: true })
    expect(verbs(scene)).toEqual(['pass', 'pass'])
  })

  it('a holder who was robbed is told, and the next one goes on like any other', async () => {
    const { scene, lease, next } = await line(1, { options })
    scene.store.write('x', { ...scene.store.read('x'), value: undefined })
    expect(await lease.release()).toBe('stolen')
    await scene.clock.advance(1_000)
    expect(next[0]?.value).toMatchObject({ held: true })
  })

  it.each([
    ['never arrived', false],
    ['was carried out', true],
  ])(
    'a command without an answer that %s leaves one holder at most, and nothing behind',
    async (_, applied) => {
      const { scene, lease, next } = await line(1, { options: { leaseTime: 60_000 } })
      scene.engine.direction = async (operation, run, delivery) => {
        if (operation.op !== 'lock.pass') return run()
        if (applied) await run()
        return silence(operation, run, delivery)
      }
      const release = watched(lease.release())
      await scene.clock.advance(4_000)
      expect(release.value).toBe(applied ? 'unknown' : 'released')
      const nextCaller = next[0]?.value as Lease
      expect(nextCaller.held).toBe(true)
      expect(scene.store.read('x').value).toMatchObject({ counts: new Map([[nextCaller.owner, 1]]) })
      await nextCaller.release()
      expect(scene.store.read('x').value).toBeUndefined()
    },
  )

  it('who gives up while its command is under way takes nobody the lock', async () => {
    const scene = stage()
    const lease = await scene.lock().acquire(options)
    const controller = new AbortController()
    const head = watched(scene.lock().acquire({ ...options, signal: controller.signal }))
    const next = watched(scene.lock().acquire(options))
    await scene.clock.advance(5)
    scene.engine.direction = (operation, run, delivery) =>
      operation.op === 'lock.pass' ? silence(operation, run, delivery) : run()
    const release = watched(lease.release())
    await scene.clock.advance(0)
    scene.engine.direction = (_operation, run) => run()
    controller.abort(new Error('gone'))
    await scene.clock.advance(100)
    expect(head.error).toMatchObject({ message: 'gone' })
    expect(release.settled).toBe(true)
    expect(next.value).toMatchObject({ held: true })
  })
})

/** Whether the running test goes on: what never ends by itself would disturb the next one. */
function testGoesOn(): () => boolean {
  let goesOn = true
  onTestFinished(() => {
    goesOn = false
  })
  return () => goesOn
}

async function endlesslyIn(runtime: Runtime, goesOn: () => boolean, work: () => void): Promise<void> {
  const lock = new PlainLeaseLock(runtime, { type: 'lock', name: 'x', displayName: 'x' }, true)
  while (goesOn())
    await lock.using(async () => {
      work()
      await new Promise((resolve) => setImmediate(resolve))
    })
}

describe('other processes', () => {
  const endless = (scene: Stage, callers: number, served: { count: number }): void => {
    const goesOn = testGoesOn()
    for (let i = 0; i < callers; i++)
      void (async () => {
        while (goesOn())
          await scene.lock().using(async () => {
            served.count += 1
            await new Promise((resolve) => setImmediate(resolve))
          })
      })()
  }

  it('have their turn after one of each who was in line, however many come again', async () => {
    const scene = stage()
    const served = { count: 0 }
    endless(scene, 5, served)
    await scene.clock.advance(20)
    const stranger = watched(elsewhere(scene).acquire())
    const before = served.count
    while (!stranger.settled) await scene.clock.advance(1)
    expect(served.count - before).toBeLessThanOrEqual(12)
  })

  it('take turns with each other: nobody comes a second time before all of them', async () => {
    const scene = stage()
    const order: number[] = []
    const processes = [0, 1, 2, 3].map(
      () => new Runtime(new MemoryEngine(scene.store), resolveHoldfastOptions({ clock: scene.clock })),
    )
    const goesOn = testGoesOn()
    processes.forEach((runtime, place) => {
      for (let caller = 0; caller < 3; caller++) void endlesslyIn(runtime, goesOn, () => order.push(place))
    })
    while (order.length < 400) await scene.clock.advance(1)
    const blocks = order.filter((place, i) => i > 0 && place !== order[i - 1]).slice(20)
    expect(blocks.length).toBeGreaterThan(20)
    for (let i = 0; i + 4 <= blocks.length; i++) expect(new Set(blocks.slice(i, i + 4)).size).toBe(4)
  })

  it('have their turn after some milliseconds, however long the line is', async () => {
    const { scene, lease, next } = await line(50)
    const stranger = watched(elsewhere(scene).acquire())
    await scene.clock.advance(0)
    await lease.release()
    const waits = (): boolean => !stranger.settled
    let turns = 0
    while (waits()) {
      const nextCaller = next[turns]?.value
      await scene.clock.advance(3)
      if (nextCaller === undefined || !waits()) continue
      turns += 1
      await nextCaller.release()
      await scene.clock.advance(0)
    }
    expect(turns).toBeLessThanOrEqual(4)
  })
})
