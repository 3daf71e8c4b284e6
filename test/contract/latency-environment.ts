/** Environments with low-latency (near) and high-latency (distant) clients, for the starvation tests. */
import { symlinkSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { beforeAll } from 'vitest'
import { pause, systemClock, type Clock } from '../../src/util/clock.ts'
import type { Engine } from '../../src/engine/engine.ts'
import { connect, ManualClock, type Holdfast } from '../../src/index.ts'
import { PlainLeaseLock } from '../../src/locks/single-lock.ts'
import { startProxy } from '../support/proxy.ts'
import { TrackedPromise } from './concurrency.ts'

/** The default latency of a distant client, in each direction. */
const ONE_WAY_MS = 10
/** Only limits how long a failing test runs on a manual clock. */
const GIVE_UP_MS = 120_000
/** Long timeouts, so that a slow server does not count as an outage. */
const LONG_TIMEOUTS = { commandTimeout: 20_000, unavailableAfter: 120_000 }

/** A client with added network latency. */
export interface DistantClient {
  readonly holdfast: Holdfast
  /** Drops all its traffic from now on, as if its machine had failed. */
  fail(): void
}

/** The clients and the clock of one test. Each client represents a process. */
export interface LatencyEnvironment extends AsyncDisposable {
  near(): Promise<Holdfast>
  distant(oneWayMs?: number): Promise<DistantClient>
  sleep(ms: number): Promise<void>
  /** Lets time pass until the promise settles. */
  run<T>(promise: Promise<T>): Promise<T>
}

/** Returns a Holdfast's engine, so that a test can write what another process would. */
export function engineOf(holdfast: Holdfast): Engine {
  const lock = holdfast.lock('any')
  if (!(lock instanceof PlainLeaseLock)) throw new TypeError('expected a PlainLeaseLock')
  return lock.asMember.runtime.commands.engine
}

interface Server {
  readonly port: number
  readonly url: string
}

/**
 * Returns a factory of environments on a server. A distant client connects through a delaying
 * proxy. Its address therefore differs, so it is exempt from the fairness rules between instances in one
 * process.
 */
export function latencyEnvironmentsOn(server: () => Server): () => LatencyEnvironment {
  beforeAll(async () => {
    // On a database, the first call creates the table.
    await using holdfast = await connect(server().url, LONG_TIMEOUTS)
    await holdfast.lock('first').using(() => undefined)
  })
  return () => {
    const cleanups: (() => unknown)[] = []
    const open = async (url: string): Promise<Holdfast> => {
      const holdfast = await connect(url, LONG_TIMEOUTS)
      cleanups.push(() => holdfast.close({ drain: 0 }))
      return holdfast
    }
    return {
      near: () => open(server().url),
      distant: async (oneWayMs = ONE_WAY_MS) => {
        const proxy = await startProxy({ port: server().port, opaque: true })
        proxy.delayRequests(oneWayMs)
        proxy.delayReplies(oneWayMs)
        const url = new URL(server().url)
        url.port = String(proxy.port)
        const holdfast = await connect(url.href, LONG_TIMEOUTS)
        let failed = false
        cleanups.push(async () => {
          if (failed) proxy.cutAll()
          await proxy.pass()
          await holdfast.close({ drain: 0 })
          proxy.close()
        })
        const fail = (): void => {
          failed = true
          proxy.blackHole()
        }
        return { holdfast, fail }
      },
      sleep: (ms) => sleep(ms),
      run: (promise) => promise,
      [Symbol.asyncDispose]: async () => {
        await Promise.all(cleanups.map((end) => end()))
      },
    }
  }
}

/**
 * Returns a factory of environments, each on a new SQLite file. A distant client stands for a slow process. It uses a
 * symbolic link, which exempts it from the fairness rules between instances in one process.
 */
export function latencyEnvironmentsOnFile(
  newFile: () => { readonly path: string },
): () => LatencyEnvironment {
  return () => {
    const file = newFile()
    const link = `${file.path}.link`
    symlinkSync(file.path, link)
    const all: Holdfast[] = []
    const open = async (path: string): Promise<Holdfast> => {
      const holdfast = await connect(`sqlite:${path}`, LONG_TIMEOUTS)
      all.push(holdfast)
      return holdfast
    }
    const repairs: (() => void)[] = []
    return {
      near: () => open(file.path),
      distant: async (oneWayMs = ONE_WAY_MS) => {
        const holdfast = await open(link)
        const engine = engineOf(holdfast)
        const execute = engine.execute.bind(engine)
        repairs.push(() => (engine.execute = execute))
        return { holdfast, fail: addLatency(engine, systemClock, oneWayMs) }
      },
      sleep: (ms) => sleep(ms),
      run: (promise) => promise,
      [Symbol.asyncDispose]: async () => {
        for (const repair of repairs) repair()
        await Promise.all(all.map((holdfast) => holdfast.close({ drain: 0 })))
      },
    }
  }
}

/** Returns an environment on the memory engine, with a manual clock. */
export function memoryLatencyEnvironment(): LatencyEnvironment {
  const clock = new ManualClock()
  const url = `memory:${crypto.randomUUID()}`
  const all: Holdfast[] = []
  const near = async (): Promise<Holdfast> => {
    const holdfast = await connect(url, { clock })
    all.push(holdfast)
    return holdfast
  }
  const run = async <T>(promise: Promise<T>): Promise<T> => {
    const tracked = new TrackedPromise(promise)
    for (let ms = 0; tracked.state === 'pending'; ms += 50) {
      if (ms > GIVE_UP_MS) throw new Error('the promise never settles')
      await clock.advance(50)
    }
    return promise
  }
  return {
    near,
    distant: async (oneWayMs = ONE_WAY_MS) => {
      const holdfast = await near()
      return { holdfast, fail: addLatency(engineOf(holdfast), clock, oneWayMs) }
    },
    sleep: (ms) => pause(clock, ms, true),
    run,
    [Symbol.asyncDispose]: async () => {
      await run(Promise.all(all.map((holdfast) => holdfast.close({ drain: 0 }))))
    },
  }
}

/** Delays an engine's requests, replies and messages. Returns a function that drops all later requests. */
function addLatency(engine: Engine, clock: Clock, oneWayMs: number): () => void {
  const [execute, subscribe] = [engine.execute.bind(engine), engine.subscribe.bind(engine)]
  const travel = () => pause(clock, oneWayMs, true)
  let failed = false
  engine.execute = async (operation, delivery) => {
    // A caller that gives up while its request travels must know that the request may take effect.
    delivery.sends += 1
    await travel()
    delivery.sends -= 1
    if (failed) return new Promise(() => undefined)
    const reply = await execute(operation, delivery)
    await travel()
    return reply
  }
  engine.subscribe = (topic, listener) =>
    subscribe(topic, (notification) => void travel().then(() => listener(notification)))
  return () => {
    failed = true
  }
}
