/** How callers of a fair lock wait: when they look by themselves, and what of them is left. */
import { expect, test } from 'vitest'
import { pause } from '../../../../src/util/clock.js'
import { MemoryEngine } from '../../../../src/stores/memory/engine.js'
import { FREE } from '../../../../src/engine/model/state.js'
import type { Operation } from '../../../../src/engine/operations.js'
import { Runtime } from '../../../../src/lease/runtime.js'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.js'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../../../src/options/options.js'
import { elsewhere, stage, StagedEngine, watched, type Stage } from '../../../support/staged-engine.js'

function fairLock({ runtime }: Pick<Stage, 'runtime'>): PlainLeaseLock {
  return new PlainLeaseLock(runtime, { type: 'fair', name: 'x', displayName: 'x' }, true)
}

/** Of another process. */
function fairElsewhere({ store, clock }: Stage): PlainLeaseLock {
  return fairLock({ runtime: new Runtime(new MemoryEngine(store), resolveHoldfastOptions({ clock })) })
}

/** A process that is subscribed but loses every message. Its requests take 60 ms to arrive. */
function deafElsewhere({ store, clock }: Stage, options: HoldfastOptions = {}): PlainLeaseLock {
  const engine = new StagedEngine(store)
  engine.direction = (_operation, run) => pause(clock, 60, true).then(run)
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = (topic) => subscribe(topic, () => undefined)
  return fairLock({ runtime: new Runtime(engine, resolveHoldfastOptions({ ...options, clock })) })
}

const attemptsOf = (asked: readonly Operation[]) => asked.filter(({ op }) => op === 'fair.acquire').length

test('every waiter polls every five seconds', async () => {
  const scene = stage()
  const { clock, engine } = scene
  await elsewhere(scene).acquire({ leaseTime: 3_600_000 })
  const head = watched(fairLock(scene).acquire())
  await clock.advance(1)
  engine.asked.length = 0
  await clock.advance(60_000)
  const headAlone = attemptsOf(engine.asked)
  expect(headAlone).toBeGreaterThanOrEqual(11)
  expect(headAlone).toBeLessThanOrEqual(13)
  const behind = watched(fairLock(scene).acquire())
  await clock.advance(1)
  engine.asked.length = 0
  await clock.advance(60_000)
  expect(attemptsOf(engine.asked) - headAlone).toBeGreaterThanOrEqual(11)
  expect(attemptsOf(engine.asked) - headAlone).toBeLessThanOrEqual(13)
  expect([head.settled, behind.settled]).toEqual([false, false])
})

test('many who came together do not look at one moment', async () => {
  const scene = stage()
  const { clock, engine } = scene
  await elsewhere(scene).acquire({ leaseTime: 3_600_000 })
  const waiters = Array.from({ length: 200 }, () => watched(fairLock(scene).acquire()))
  await clock.advance(1)
  const looks: number[] = []
  for (let second = 0; second < 20; second++) {
    engine.asked.length = 0
    await clock.advance(1_000)
    looks.push(attemptsOf(engine.asked))
  }
  expect(Math.max(...looks)).toBeLessThan(100)
  expect(looks.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(200)
  expect(waiters.some(({ settled }) => settled)).toBe(false)
})

test('when the server has lost the queue, each release lets the next one in at once', async () => {
  const scene = stage()
  const { clock, store } = scene
  const lease = await fairElsewhere(scene).acquire()
  const waiters = Array.from({ length: 4 }, () => watched(fairLock(scene).acquire()))
  await clock.advance(100)
  expect(store.read('x').fair?.owners).toHaveLength(4)
  store.write('x', FREE)
  await lease.release()
  for (const [i, waiter] of waiters.entries()) {
    await clock.advance(1)
    expect(waiters.map(({ settled }) => settled)).toEqual(waiters.map((_, place) => place <= i))
    await waiter.value?.release()
  }
})

test('a long pollInterval does not cost a waiter its place', async () => {
  const scene = stage({ fairLockWaitTimeout: 1_000 })
  const { clock, store } = scene
  await elsewhere(scene).acquire()
  // A holder without a TTL: the place is kept for its own wait only.
  store.write('x', { ...store.read('x'), expiresAtMs: Infinity })
  watched(fairLock(scene).acquire({ pollInterval: 3_600_000 }))
  await clock.advance(1)
  const [owner] = store.read('x').fair?.owners ?? []
  for (let i = 0; i < 20; i++) {
    await clock.advance(1_000)
    const { fair } = store.read('x')
    expect(fair?.owners).toEqual([owner])
    expect(fair?.deadlines.get(owner ?? '')).toBeGreaterThan(clock.wall())
  }
})

test.each([600, 5_500])(
  'a waiter that loses all messages keeps its place with a fairLockWaitTimeout of %i ms',
  async (fairLockWaitTimeout) => {
    for (let releaseAtMs = 100; releaseAtMs < 1_700; releaseAtMs += 500) {
      const scene = stage({ fairLockWaitTimeout })
      const { clock } = scene
      const lease = await fairLock(scene).acquire({ leaseTime: 2_000 })
      const deaf = deafElsewhere(scene, { fairLockWaitTimeout })
      const served: string[] = []
      for (const [who, lock] of Object.entries({ first: fairLock(scene), deaf, last: fairLock(scene) })) {
        void lock.using({ leaseTime: 200 }, () => served.push(who))
        await clock.advance(70)
      }
      await clock.advance(releaseAtMs)
      await lease.release()
      // Newcomers purge every expired place.
      for (let ms = 0; ms < 12_000 && served.length < 3; ms += 50) {
        await (await fairLock(scene).tryAcquire())?.release()
        await clock.advance(50)
      }
      expect(served).toEqual(['first', 'deaf', 'last'])
    }
  },
)

test('a lost message costs a waiter behind the head at most five seconds', async () => {
  const scene = stage()
  const { clock } = scene
  const lease = await fairLock(scene).acquire()
  void fairLock(scene).using(() => undefined)
  await clock.advance(1)
  const second = watched(deafElsewhere(scene).acquire())
  await clock.advance(200)
  await lease.release()
  await clock.advance(5_000)
  expect(second.value).toMatchObject({ held: true })
})

test.each([
  { position: 'at the head', ahead: 0 },
  { position: 'behind the head', ahead: 1 },
])('a waiter $position makes a last attempt before its waitTime ends', async ({ ahead }) => {
  const scene = stage()
  const { clock } = scene
  const lease = await fairLock(scene).acquire()
  for (let i = 0; i < ahead; i++) void fairLock(scene).using(() => undefined)
  await clock.advance(1)
  const waiter = watched(deafElsewhere(scene).tryAcquire({ waitTime: 2_000 }))
  await clock.advance(1_650)
  await lease.release()
  await clock.advance(350)
  expect(waiter.value).toMatchObject({ held: true })
})

test('behind a paused head of a free lock the pauses are bounded, and it ends with its place', async () => {
  const scene = stage()
  const { clock, engine, store } = scene
  const deadlines = new Map([['dead:1', clock.wall() + 60_000]])
  store.listen({ family: 'lock', name: 'x', owner: 'dead:1' }, () => undefined)
  store.write('x', { ...store.read('x'), fair: { owners: ['dead:1'], deadlines } })
  const waiter = watched(fairLock(scene).acquire())
  await clock.advance(59_000)
  expect(waiter.settled).toBe(false)
  expect(attemptsOf(engine.asked)).toBeLessThanOrEqual(14)
  await clock.advance(1_100)
  expect(waiter.value).toMatchObject({ held: true })
})

test('a grant that comes too late is given back, and the next owner is told on its own channel', async () => {
  const scene = stage({ commandTimeout: 60_000 })
  const { clock, engine, store, runtime } = scene
  const lease = await elsewhere(scene).acquire()
  const waiter = watched(fairLock(scene).acquire({ leaseTime: 1_000 }))
  await clock.advance(1)
  const [first] = store.read('x').fair?.owners ?? []
  let answer = (): void => undefined
  engine.direction = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'fair.acquire') await new Promise<void>((resolve) => (answer = resolve))
    return reply
  }
  await lease.release()
  // The grant is over long before its answer is there.
  await clock.advance(5_000)
  engine.direction = (_operation, run) => run()
  await clock.advance(1_500)
  const blocker = await elsewhere(scene).acquire()
  answer()
  await clock.advance(200)
  const [second] = store.read('x').fair?.owners ?? []
  expect(second).not.toBe(first)
  await clock.advance(200)
  const heard = engine.asked.length
  await fairLock(scene).forceRelease()
  await clock.advance(0)
  expect(waiter.value).toMatchObject({ owner: second })
  expect(engine.asked.length).toBeGreaterThan(heard)
  expect(await blocker.release()).toBe('stolen')
  expect(runtime.stats()).toMatchObject({ held: 1, waiting: 0, contests: 0, compensating: 0 })
})

test('one attempt asks for no place, and has none to give up', async () => {
  const scene = stage()
  const { engine } = scene
  await elsewhere(scene).acquire()
  expect(await fairLock(scene).tryAcquire()).toBeNull()
  expect(engine.asked).toMatchObject([{ op: 'fair.acquire', join: false, waitMs: 300_000 }])
})

test('whoever gives up leaves in the background, once for all its attempts', async () => {
  const scene = stage()
  const { clock, engine, store, runtime } = scene
  await elsewhere(scene).acquire()
  const waiter = watched(fairLock(scene).tryAcquire({ waitTime: 20_000 }))
  await clock.advance(20_001)
  expect(waiter).toMatchObject({ settled: true, value: null })
  const abandons = engine.asked.filter(({ op }) => op === 'fair.abandon')
  // The same wait as in its attempts; nothing of it can be on its way, so no tombstone.
  expect(abandons).toMatchObject([{ waitMs: 20_000, tombstoneMs: 0 }])
  expect(store.read('x')).not.toHaveProperty('fair')
  expect(runtime.stats()).toMatchObject({ waiting: 0, contests: 0, compensating: 0 })
})

test('an attempt without an answer is undone with a tombstone', async () => {
  const scene = stage({ commandTimeout: 100 })
  const { clock, engine, store } = scene
  await elsewhere(scene).acquire()
  const controller = new AbortController()
  const waiter = watched(fairLock(scene).acquire({ signal: controller.signal }))
  await clock.advance(1)
  const [owner] = store.read('x').fair?.owners ?? []
  engine.direction = (operation, run, delivery) => {
    if (operation.op !== 'fair.acquire') return run()
    delivery.sends += 1
    return new Promise(() => undefined)
  }
  await clock.advance(5_050)
  controller.abort(new Error('gone'))
  await clock.advance(1)
  expect(waiter).toMatchObject({ settled: true, error: new Error('gone') })
  expect([...store.read('x').tombstones.keys()]).toEqual([owner])
})

test('a head whose process was killed does not keep a free lock closed for minutes', async () => {
  const scene = stage()
  const { clock, store } = scene
  const lease = await fairElsewhere(scene).acquire()
  const dead = Array.from({ length: 20 }, (_, i) => `dead:${i}`)
  const deadlines = new Map(dead.map((owner, i) => [owner, clock.wall() + (i + 1) * 300_000]))
  store.write('x', { ...store.read('x'), fair: { owners: dead, deadlines } })
  const next = watched(fairLock(scene).acquire())
  await clock.advance(100)
  await lease.release()
  await clock.advance(20_000)
  expect(next.value).toBeDefined()
})

test('a head that is heard of keeps its place, however long it leaves the lock alone', async () => {
  const scene = stage()
  const { clock, store } = scene
  const lease = await fairElsewhere(scene).acquire()
  const paused = 'paused:1'
  const told: string[] = []
  store.listen({ family: 'lock', name: 'x', owner: paused }, (hint) => told.push(hint))
  const deadlines = new Map([[paused, clock.wall() + 330_000]])
  store.write('x', { ...store.read('x'), fair: { owners: [paused], deadlines } })
  const next = watched(fairLock(scene).acquire())
  await clock.advance(100)
  await lease.release()
  await clock.advance(60_000)
  expect([next.settled, store.read('x').fair?.owners[0]]).toEqual([false, paused])
  expect(told.length).toBeGreaterThan(1)
  await clock.advance(300_000)
  expect(next.value).toBeDefined()
})
