/** Who enters a lock again: the holder's own calls, and those that queues, timers and servers carry into its context. */
import { AsyncResource } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { EventEmitter, once } from 'node:events'
import { createServer, get, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { PassThrough, Readable, Transform } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { runInThisContext } from 'node:vm'
import { afterEach, beforeEach, describe, expect, it, test, vi } from 'vitest'
import { Holdfast, type ExclusiveLock, type HoldfastOptions, type Lease } from '../../../../src/index.js'
import { Gate } from '../../../contract/concurrency.js'

type Using = <T>(lock: ExclusiveLock, callback: (lease: Lease) => T | PromiseLike<T>) => Promise<T>
type Job = () => Promise<void>

/** What happens, warnings included, in order. */
const events: string[] = []
const opened: Holdfast[] = []

beforeEach(() => {
  vi.spyOn(process, 'emitWarning').mockImplementation((_message: unknown, options: unknown) => {
    events.push((options as { code: string }).code)
  })
})

afterEach(async () => {
  vi.restoreAllMocks()
  events.length = 0
  for (const holdfast of opened.splice(0)) await holdfast.close({ drain: 0 })
})

async function open(options: HoldfastOptions = {}): Promise<Holdfast> {
  const holdfast = await Holdfast.connect('memory:', options)
  opened.push(holdfast)
  return holdfast
}

/** Calls `using` at a place of its own, since each place is told of once. */
function usingAt(place: string): Using {
  const filename = `/program/${encodeURIComponent(place)}.js`
  return runInThisContext('(lock, callback) => lock.using(callback)', { filename }) as Using
}

/** Resolves when a call has to wait for the lock. */
function waits(lock: ExclusiveLock): Promise<void> {
  return new Promise((resolve) => {
    const hear = (event: unknown): void => {
      if ((event as { lock: string }).lock !== lock.name) return
      unsubscribe('holdfast:acquire:wait', hear)
      resolve()
    }
    subscribe('holdfast:acquire:wait', hear)
  })
}

/** What a compiler makes of an async function for engines without them. */
function olderAsync<T>(body: () => Generator<PromiseLike<unknown>, T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const generator = body()
    const step = (value: unknown): void => {
      const result = generator.next(value)
      if (result.done === true) resolve(result.value)
      else Promise.resolve(result.value).then(step, reject)
    }
    step(undefined)
  })
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe('nested use enters, and shows that it is awaited', () => {
  const forms: Record<string, (enter: () => Promise<string>) => Promise<unknown>> = {
    'after awaits and timers': async (enter) => {
      await turn()
      return await enter()
    },
    'returned through async functions': async (enter) => {
      const inner = async (): Promise<string> => enter()
      const outer = async (): Promise<string> => inner()
      return outer()
    },
    'four hundred functions deep': async (enter) => {
      const descend = async (depth: number): Promise<string> =>
        depth === 0 ? await enter() : await descend(depth - 1)
      return await descend(400)
    },
    'Promise.all': async (enter) => (await Promise.all([enter(), turn()]))[0],
    'Promise.race': async (enter) => await Promise.race([enter()]),
    'Promise.any': async (enter) => await Promise.any([enter(), Promise.reject(new Error('the other'))]),
    'Promise.allSettled': async (enter) => {
      const [result] = await Promise.allSettled([enter(), turn()])
      return result.status === 'fulfilled' ? result.value : undefined
    },
    'a callback in setImmediate that is awaited': (enter) =>
      new Promise((resolve, reject) => {
        setImmediate(() => {
          const work = async (): Promise<string> => await enter()
          work().then(resolve, reject)
        })
      }),
    'for await': async (enter) => {
      async function* steps(): AsyncGenerator<string> {
        yield await enter()
      }
      for await (const step of steps()) return step
      return undefined
    },
    'a chain of then': (enter) => enter().then((owner) => owner),
    'a promise made by hand': (enter) =>
      new Promise((resolve, reject) => {
        enter().then(resolve, reject)
      }),
  }

  test.each(Object.entries(forms))('%s', async (name, form) => {
    const lock = (await open()).lock('x')
    const using = usingAt(name)
    const [outer, inner] = await lock.using(async ({ owner }) => [
      owner,
      await form(() => using(lock, (lease) => lease.owner)),
    ])
    expect(inner).toBe(outer)
    expect(events).toEqual([])
  })
})

describe('nested use enters also where it cannot be seen that it is awaited', () => {
  const forms: Record<string, (enter: () => Promise<string>) => Promise<unknown>> = {
    'awaited after other work': async (enter) => {
      const entering = enter()
      await turn()
      return await entering
    },
    'two callers of one promise': async (enter) => {
      const entering = enter()
      const wait = async (): Promise<string> => await entering
      return (await Promise.all([wait(), wait()]))[0]
    },
    'a timer that resolves': (enter) =>
      new Promise((resolve) => {
        setImmediate(
          () =>
            void enter()
              .then((owner) => [owner])
              .then(([owner]) => {
                resolve(owner)
              }),
        )
      }),
    'an event': async (enter) => {
      const bus = new EventEmitter()
      setImmediate(() => void enter().then((owner) => bus.emit('done', owner)))
      return ((await once(bus, 'done')) as [string])[0]
    },
    'a step of a pipeline': async (enter) => {
      const owners: string[] = []
      const step = new Transform({
        objectMode: true,
        transform: (_chunk, _encoding, done) => {
          void enter().then((owner) => {
            owners.push(owner)
            done()
          })
        },
      })
      await pipeline(Readable.from([1]), step, new PassThrough({ objectMode: true }).resume())
      return owners[0]
    },
  }

  test.each(Object.entries(forms))('%s', async (name, form) => {
    const lock = (await open()).lock('x')
    const using = usingAt(name)
    const nested = (): Promise<unknown> =>
      lock.using(async ({ owner }) => (await form(() => using(lock, (lease) => lease.owner))) === owner)
    expect([await nested(), await nested()]).toEqual([true, true])
    expect(events).toEqual(['HOLDFAST_NOT_AWAITED'])
  })
})

/** Something that belongs to the whole program, and runs its jobs in the context of whoever started it. */
interface Carrier {
  /** What the holder does. */
  start(): void | Promise<void>
  /** What somebody else does. */
  submit(job: Job): Promise<void>
  stop?(): void
}

/** One job at a time, each started by the end of the one before. */
function queue(): Carrier {
  const jobs: (() => void)[] = []
  let busy = false
  const next = (): void => {
    const job = jobs.shift()
    busy = job !== undefined
    job?.()
  }
  const submit = (job: Job): Promise<void> =>
    new Promise((resolve, reject) => {
      jobs.push(() => void job().then(resolve, reject).finally(next))
      if (!busy) next()
    })
  return { submit, start: () => void submit(turn) }
}

/** Calls back in the context of whoever started it, as an interval, a server and a subscription do. */
function hearer(
  listen: (hear: () => void) => { tell(): void; stop?(): void } | Promise<{ tell(): void; stop?(): void }>,
): Carrier {
  const jobs: (() => void)[] = []
  let wire: { tell(): void; stop?(): void } | undefined
  return {
    start: async () => {
      wire = await listen(() => jobs.shift()?.())
    },
    submit: (job) =>
      new Promise((resolve, reject) => {
        jobs.push(() => void job().then(resolve, reject))
        wire?.tell()
      }),
    stop: () => wire?.stop?.(),
  }
}

const carriers: Record<string, () => Carrier> = {
  'a queue': queue,
  'an interval': () =>
    hearer((hear) => {
      const timer = setInterval(hear, 1)
      return {
        tell: () => undefined,
        stop: () => {
          clearInterval(timer)
        },
      }
    }),
  'a server': () =>
    hearer(async (hear) => {
      const server: Server = createServer((_request, response) => {
        hear()
        response.end()
      })
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
      const { port } = server.address() as AddressInfo
      return {
        tell: () => get({ port, host: '127.0.0.1', agent: false }, (response) => response.resume()),
        stop: () => server.close(),
      }
    }),
  'a subscription': () =>
    hearer((hear) => {
      const bus = new EventEmitter()
      bus.on('message', AsyncResource.bind(hear))
      return { tell: () => bus.emit('message') }
    }),
  'a batch': () => {
    const jobs: Job[] = []
    const door = new Gate()
    let batch: Promise<void> | undefined
    const load = (job: Job): Promise<void> => {
      jobs.push(job)
      return (batch ??= door.opened.then(async () => {
        await Promise.all(jobs.map((each) => each()))
      }))
    }
    return {
      start: () => void load(turn),
      submit: (job) => {
        const loading = load(job)
        door.open()
        return loading
      },
    }
  },
}

/** How the holder does its work under the lease. */
type Hold = (lease: Lease, work: () => Promise<void>) => Promise<void>

/** Somebody's call comes, by a carrier, into the context of a holder, who is there until it has entered or has to wait. */
async function carry(
  carrier: Carrier,
  lock: ExclusiveLock,
  using: Using,
  hold: Hold = (_lease, work) => work(),
): Promise<void> {
  const [started, seen] = [new Gate(), new Gate()]
  void waits(lock).then(() => {
    seen.open()
  })
  const work = async (): Promise<void> => {
    await carrier.start()
    started.open()
    await seen.opened
    events.push('the holder leaves')
  }
  const holding = lock.using((lease) => hold(lease, work))
  await started.opened
  await carrier.submit(() =>
    using(lock, () => {
      events.push('the other is in')
      seen.open()
    }),
  )
  await holding
  carrier.stop?.()
}

describe.each(Object.entries(carriers))(
  'a call that %s carries into the context of a holder',
  (name, make) => {
    test('is warned of before it enters', async () => {
      await carry(make(), (await open()).lock('x'), usingAt(name))
      expect(events).toEqual(['HOLDFAST_NOT_AWAITED', 'the other is in', 'the holder leaves'])
    })

    test("is kept out with nesting: 'within'", async () => {
      await carry(make(), (await open({ nesting: 'within' })).lock('x'), usingAt(name))
      expect(events).toEqual(['the holder leaves', 'the other is in'])
    })

    test("is warned of before it enters where the holder is in lease.run, also with nesting: 'within'", async () => {
      const lock = (await open({ nesting: 'within' })).lock('x')
      await carry(make(), lock, usingAt(`${name} in run`), (lease, work) => lease.run(work))
      expect(events).toEqual(['HOLDFAST_NOT_AWAITED', 'the other is in', 'the holder leaves'])
    })
  },
)

test('a job that is bound to the context of whoever submits it is no call of the holder', async () => {
  const line = queue()
  const bound = { ...line, submit: (job: Job) => line.submit(AsyncResource.bind(job)) }
  await carry(bound, (await open()).lock('x'), usingAt('bound'))
  expect(events).toEqual(['the holder leaves', 'the other is in'])
})

describe.each(['a multi-lock', 'a red lock'])(
  '%s that a queue carries into the context of its holder',
  (kind) => {
    const make = (holdfast: Holdfast): ExclusiveLock =>
      kind === 'a red lock'
        ? holdfast.redLock('x', [holdfast])
        : holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')])

    test('is warned of before it enters', async () => {
      await carry(queue(), make(await open()), usingAt(kind))
      expect(events).toEqual(['HOLDFAST_NOT_AWAITED', 'the other is in', 'the holder leaves'])
    })

    test("is kept out with nesting: 'within'", async () => {
      await carry(queue(), make(await open({ nesting: 'within' })), usingAt(kind))
      expect(events).toEqual(['the holder leaves', 'the other is in'])
    })
  },
)

describe('a job that the holder starts by the way, as whoever ends the one before it in a queue', () => {
  const startedBy = async (lock: ExclusiveLock, using: Using): Promise<void> => {
    const seen = new Gate()
    void waits(lock).then(() => {
      seen.open()
    })
    let ended: Promise<void> | undefined
    const next = (): void => {
      ended = using(lock, () => {
        events.push('the other is in')
        seen.open()
      })
    }
    await lock.using(async () => {
      next()
      await seen.opened
      events.push('the holder leaves')
    })
    await ended
  }

  test('is warned of before it enters', async () => {
    await startedBy((await open()).lock('x'), usingAt('done'))
    expect(events).toEqual(['HOLDFAST_NOT_AWAITED', 'the other is in', 'the holder leaves'])
  })

  test("is kept out with nesting: 'within'", async () => {
    await startedBy((await open({ nesting: 'within' })).lock('x'), usingAt('done'))
    expect(events).toEqual(['the holder leaves', 'the other is in'])
  })
})

it('takes nobody for the holder whose callback has ended, although the next one waits in the same frame', async () => {
  const holdfast = await open()
  const [lock, using, door] = [holdfast.lock('x'), usingAt('later'), new Gate()]
  const left: Promise<unknown>[] = []
  const lease = await lock.acquire()
  await lease.run(async () => {
    left.push(door.opened.then(() => using(lock, () => 0)))
    await turn()
  })
  await holdfast.lock('y').using(async () => {
    door.open()
    await left[0]
  })
  await lease.release()
  expect(events).toEqual(['HOLDFAST_NOT_AWAITED'])
})

it('says once for the whole program that code compiled to something older does not show what it awaits', async () => {
  // A copy of its own, which has not said it yet to any other test of this process.
  vi.resetModules()
  const own = (await import('../../../../src/index.js')) as { readonly Holdfast: typeof Holdfast }
  const holdfast = await own.Holdfast.connect('memory:')
  opened.push(holdfast)
  const lock = holdfast.lock('x')
  const nested = (using: Using): Promise<string> =>
    olderAsync(function* () {
      return (yield using(lock, ({ owner }) => owner)) as string
    })
  for (const place of ['one place', 'another place']) {
    const using = usingAt(place)
    const [outer, inner] = await lock.using(({ owner }) => nested(using).then((other) => [owner, other]))
    expect(inner).toBe(outer)
  }
  expect(events).toEqual(['HOLDFAST_AWAITS_UNSEEN'])
})
