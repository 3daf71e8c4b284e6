/** Prints the objects and outcomes after which an instance on the given address still keeps a caller's data. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import { EventEmitter, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { createHoldfast, type AcquireWaitEvent, type Holdfast } from '../../src/index.ts'

interface Options {
  readonly signal?: AbortSignal
  readonly waitTime: number
}
type Work = (lease: object) => unknown
type Use = (options: Options, work: Work) => Promise<unknown>

const PATIENT = { waitTime: 60_000 }
const [address = '', failingAddress = ''] = process.argv.slice(2)
const context = new AsyncLocalStorage<object>()

function using(object: { using: Use }): Use {
  return (options, work) => object.using(options, work)
}

const OBJECTS: Record<string, (holdfast: Holdfast, name: string) => Use> = {
  lock: (holdfast, name) => using(holdfast.lock(name)),
  preemptible: (holdfast, name) => (options, work) =>
    holdfast.lock(name).using({ ...options, preemptible: true }, work),
  fairLock: (holdfast, name) => using(holdfast.fairLock(name)),
  fencedLock: (holdfast, name) => using(holdfast.fencedLock(name)),
  spinLock: (holdfast, name) => using(holdfast.spinLock(name)),
  mutex: (holdfast, name) => using(holdfast.mutex(name)),
  read: (holdfast, name) => using(holdfast.readWriteLock(name).read),
  write: (holdfast, name) => using(holdfast.readWriteLock(name).write),
  multiLock: (holdfast, name) => using(holdfast.multiLock([holdfast.lock(name), holdfast.lock(`${name}2`)])),
  redLock: (holdfast, name) => using(holdfast.redLock(name, [holdfast])),
  semaphore: (holdfast, name) => using(holdfast.semaphore(name, { permits: 1 })),
  permitSemaphore: (holdfast, name) => using(holdfast.permitSemaphore(name, { permits: 1 })),
  leader: (holdfast, name) => (options, work) => holdfast.leader(name).run(options, work),
  singleFlight: (holdfast, name) => (options, work) =>
    holdfast.singleFlight(name, { ...options, check: () => undefined }, work),
  once: (holdfast, name) => (_, work) => holdfast.once(name, { every: 60_000, unavailableAfter: 200 }, work),
  watch:
    (holdfast, name) =>
    async ({ signal }, work) => {
      const changed = new EventEmitter()
      await using watch = holdfast.watch(`${name} key`, {
        signal,
        under: holdfast.lock(name),
        onChange: (change) => void changed.emit('change', change),
      })
      await watch.ready
      const change = once(changed, 'change')
      await other.countDownLatch(`${name} key`).trySetCount(1)
      return work((await change)[0] as object)
    },
  latch: (holdfast, name) => (options, work) =>
    holdfast
      .countDownLatch(name)
      .wait(options)
      .then(() => work({})),
}

const references = new Map<string, WeakRef<object>>()
/** Keeps the instances and their objects alive. */
const scenes: Scene[] = []

/** One object on an instance of its own, so that the watched call also starts the connections and timers. */
class Scene {
  readonly holdfast: Holdfast
  readonly use: Use
  readonly #name: string
  readonly #type: string
  #hasHadTurn = false

  constructor(type: string, outcome: string) {
    this.#type = type
    this.#name = `${type} ${outcome}`
    this.holdfast = createHoldfast(outcome.startsWith('unavailable') ? failingAddress : address)
    this.use = OBJECTS[type]?.(this.holdfast, this.#name) ?? assert.fail()
    scenes.push(this)
  }

  /** Makes the watched call, which refers to its data in every way that it can. Resolves to how it ended. */
  call({
    waitTime = PATIENT.waitTime,
    throws = false,
    abortsAfter = undefined as Promise<void> | undefined,
  }): Promise<string> {
    const data = new AbortController()
    references.set(this.#name, new WeakRef(data))
    const refer = () => data
    data.signal.addEventListener('abort', refer)
    void abortsAfter?.then(() => data.abort(new Error('aborted', { cause: data })))
    const route = () =>
      this.use({ waitTime, signal: data.signal }, (lease: { signal?: AbortSignal }) => {
        this.#hasHadTurn = true
        lease.signal?.addEventListener('abort', refer)
        if (throws) throw new Error('thrown', { cause: data })
        return data
      })
    return context.run(data, route).then(
      () => 'done',
      (error: unknown) => (error as Error).name,
    )
  }

  /** Makes the object busy from another instance. Resolves to a function that frees it. */
  async block(): Promise<() => unknown> {
    if (this.#type === 'latch') {
      await other.countDownLatch(this.#name).trySetCount(1)
      return () => other.countDownLatch(this.#name).countDown()
    }
    const use = OBJECTS[this.#type === 'read' ? 'write' : this.#type]?.(other, this.#name)
    return new Promise((resolve) => void use?.(PATIENT, () => new Promise<void>((free) => resolve(free))))
  }

  /** Adds callers that never finish, and so keep the queue and the subscription that the watched call has created. */
  async addLaterCallers(): Promise<void> {
    await new Promise<void>((resolve) =>
      subscribe('holdfast:acquire:wait', (event) => {
        if ((event as AcquireWaitEvent).lock.includes(this.#name)) resolve()
      }),
    )
    await sleep(100)
    // Not every object is fair, and a caller that overtakes must not block the watched one.
    const hold = () => (this.#hasHadTurn ? new Promise(() => undefined) : undefined)
    for (let i = 0; i < 2; i++) void this.use(PATIENT, hold)
  }
}

const other = createHoldfast(address)
const OUTCOMES: Record<string, (scene: Scene) => Promise<void>> = {
  released: async (scene) => assert.equal(await scene.call({}), 'done'),
  thrown: async (scene) => assert.equal(await scene.call({ throws: true }), 'Error'),
  unavailable: async (scene) => assert.notEqual(await scene.call({ waitTime: 200 }), 'done'),
  async 'unavailable for the undo'(scene) {
    // Once the instance is connected, it sends the attempt before the abort.
    await scene.use({ waitTime: 0 }, () => undefined).catch(() => undefined)
    assert.notEqual(await scene.call({ abortsAfter: Promise.resolve() }), 'done')
  },
  async 'timed out'(scene) {
    await scene.block()
    void scene.addLaterCallers()
    assert.notEqual(await scene.call({ waitTime: 1_000 }), 'done')
  },
  async aborted(scene) {
    await scene.block()
    assert.equal(await scene.call({ abortsAfter: scene.addLaterCallers() }), 'Error')
  },
  async 'passed on'(scene) {
    const free = await scene.block()
    void scene.addLaterCallers().then(free)
    assert.equal(await scene.call({}), 'done')
  },
}
/** A job never waits for another run, and a watch never gives up. */
const POSSIBLE_OUTCOMES: Record<string, readonly string[]> = {
  once: ['released', 'thrown', 'unavailable'],
  watch: ['released'],
}

for (const [outcome, play] of Object.entries(OUTCOMES)) {
  const types = Object.keys(OBJECTS).filter((type) => POSSIBLE_OUTCOMES[type]?.includes(outcome) ?? true)
  await Promise.all(types.map((type) => play(new Scene(type, outcome))))
}

// A call's last commands, such as an undo, may still be in flight.
for (let round = 0; round < 20 && references.size > 0; round++) {
  await sleep(200)
  gc?.()
  for (const [name, reference] of references) if (reference.deref() === undefined) references.delete(name)
}
console.log(JSON.stringify([...references.keys()]))
process.exit()
