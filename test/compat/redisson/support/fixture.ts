/** One server, one Java process with one version of Redisson, and for every test names and owners of its own. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterAll, beforeAll, test } from 'vitest'
import { Holdfast, type HoldfastEvents, type HoldfastOptions } from '../../../../src/index.js'
import { ensureRedissonPeer, type RedissonPeer } from '../../../../tools/servers/redisson-peer.mjs'
import { IOREDIS_6, open } from '../../../stores/redis/clients/variants.js'
import { eventually } from '../../../support/eventually.js'
import { raw, type Messages, type Raw } from '../../../support/raw.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { JavaPeer, type JavaThread } from './java-peer.js'

/** The watchdog's time-out on both sides: short, so that renewal is seen. */
export const WATCHDOG_MS = 3_000
/** A lease, or a pause between two looks, that no test lives to see the end of. */
export const VERY_LONG_MS = 600_000

const FIRST_BUILD_MS = 300_000

/** How much the contests are to do. */
export const ITERATION_FACTOR: number = process.env['HOLDFAST_INTEROP'] === 'full' ? 3 : 1

interface SharedResources {
  readonly server: RedisServer
  readonly connection: Raw
  readonly java: JavaPeer
}

/** What all tests of a file share. */
export class RedissonFixture {
  readonly version: string
  #resources: SharedResources | undefined
  #scopeCount = 0
  #peer: RedissonPeer | undefined

  constructor(version: string) {
    this.version = version
    beforeAll(async () => {
      this.#peer = ensureRedissonPeer(version)
      const server = await startRedis()
      const java = await this.startJava(server.port)
      this.#resources = { server, java, connection: await raw(server.port) }
    }, FIRST_BUILD_MS)
    afterAll(async () => {
      await this.#resources?.java.kill()
      await this.#resources?.connection[Symbol.asyncDispose]()
      await this.#resources?.server.stop()
    })
  }

  /** Declares a test. Tests of a file run side by side: each looks only at what is its own. */
  test(name: string, body: (scope: TestScope) => Promise<void>): void {
    test.concurrent(name, async () => {
      this.#scopeCount += 1
      const scope = new TestScope(this, this.#scopeCount)
      try {
        await body(scope)
      } finally {
        await scope.end()
      }
    })
  }

  /** Whether this Redisson is of that version or newer. */
  since(version: string): boolean {
    const [ours, theirs] = [this.version, version].map((text) => text.split('.').map(Number))
    const at = ours?.findIndex((number, i) => number !== theirs?.[i]) ?? -1
    return at < 0 || (ours?.[at] ?? 0) > (theirs?.[at] ?? 0)
  }

  get resources(): SharedResources {
    if (this.#resources === undefined) throw new Error('outside of a test')
    return this.#resources
  }

  /** One more Java process. */
  startJava(port: number): Promise<JavaPeer> {
    if (this.#peer === undefined) throw new Error('outside of a test')
    return JavaPeer.start(this.#peer, port, { watchdogMs: WATCHDOG_MS })
  }
}

/** What one test has. */
export class TestScope {
  readonly fixture: RedissonFixture
  /** Nobody else's. */
  readonly name: string
  readonly #number: number
  readonly #cleanups: (() => unknown)[] = []

  constructor(fixture: RedissonFixture, number: number) {
    this.fixture = fixture
    this.#number = number
    this.name = `interop:${number}`
  }

  get connection(): Raw {
    return this.fixture.resources.connection
  }

  /** A Java thread of this test. */
  thread(title = 'main'): JavaThread {
    return this.fixture.resources.java.thread(`${title}-${this.#number}`)
  }

  /** A Java process of this test. */
  async otherJava(): Promise<JavaPeer> {
    const java = await this.fixture.startJava(this.fixture.resources.server.port)
    this.onCleanup(() => java.kill())
    return java
  }

  /** A Holdfast of this test, as a Node process would have it. */
  async holdfast(
    options: HoldfastOptions = {},
    port: number = this.fixture.resources.server.port,
  ): Promise<Holdfast> {
    const client = await open(IOREDIS_6, port)
    const holdfast = new Holdfast(client.raw as object, { lockWatchdogTimeout: WATCHDOG_MS, ...options })
    this.onCleanup(async () => {
      await holdfast.close({ drain: 0 })
      client.destroy()
    })
    return holdfast
  }

  /** The messages on these channels from now on. */
  recordMessages(...channels: readonly string[]): Promise<Messages> {
    return this.connection.subscribe(...channels).then((messages) => {
      this.onCleanup(() => {
        messages.close()
      })
      return messages
    })
  }

  /** Collects the events about a lock. */
  events<N extends keyof HoldfastEvents>(event: N, lock: string = this.name): HoldfastEvents[N][] {
    const received: HoldfastEvents[N][] = []
    const listener = (message: unknown) => {
      const about = message as HoldfastEvents[N]
      if (about.lock === lock) received.push(about)
    }
    subscribe(event, listener)
    this.onCleanup(() => unsubscribe(event, listener))
    return received
  }

  /** Waits until so many connections listen to a channel. */
  async untilSubscribers(listeners: number, channel: string): Promise<void> {
    const counted = async () => {
      const reply = await this.connection.command('PUBSUB', 'NUMSUB', channel)
      return Array.isArray(reply) && Number(reply[1]) >= listeners
    }
    await eventually(counted, `${listeners} listen to ${channel}`)
  }

  async ttl(key: string = this.name): Promise<number> {
    return Number(await this.connection.command('PTTL', key))
  }

  onCleanup(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup)
  }

  async end(): Promise<void> {
    for (const cleanup of this.#cleanups.reverse()) await cleanup()
  }
}
