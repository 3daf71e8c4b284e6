/** Tests the connection state that an adapter reports. Runs for every client library. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import type { ClientAdapter } from '../../../../src/stores/redis/clients/adapter.ts'
import { simulateEachTest } from '../../../sim/each-test.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy, type Proxy } from '../../../support/proxy.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { failure, INCR, run } from './calls.ts'
import { open, untilEpoch, type OpenClient, type Variant } from './variants.ts'

const EVENTS = ['ready', 'end', 'close', 'error', 'reconnecting', 'connect', 'message']

/**
 * Readiness of an unused client before and after `onceReady`. Only node-redis leaves connecting to the user.
 */
const UNUSED = {
  ioredis: { before: 'waiting', after: 'ready' },
  'node-redis': { before: 'closed', after: 'closed' },
  'valkey-glide': { before: 'ready', after: 'ready' },
} as const

export function describeReadiness(variant: Variant): void {
  describe(`the ${variant.name} adapter`, () => {
    let server: RedisServer
    let proxy: Proxy
    let client: OpenClient
    let adapter: ClientAdapter

    beforeAll(async () => {
      server = await startRedis()
    })
    simulateEachTest()
    beforeEach(async () => {
      server.joinSimulation()
      proxy = await startProxy({ port: server.port })
      client = await open(variant, proxy.port)
      adapter = createAdapter(client.raw)
    })
    afterEach(() => {
      client.destroy()
      proxy.close()
    })
    afterAll(async () => {
      await server.stop()
    })

    const untilReady = (): Promise<void> => new Promise<void>((resolve) => adapter.onceReady(resolve))
    const listeners = (): number => EVENTS.reduce((sum, event) => sum + client.listeners(event), 0)

    it('reports its library, cluster mode and key prefix', () => {
      expect(adapter).toMatchObject({ library: variant.library, cluster: false, keyPrefix: '' })
    })

    it('sends no command and adds no listener when it is created or asked for its connection state', () => {
      const before = proxy.requests.length
      const listening = listeners()
      expect(createAdapter(client.raw).readiness).toBe('ready')
      expect(proxy.requests.length).toBe(before)
      expect(proxy.accepted).toBe(1)
      expect(listeners()).toBe(listening)
    })

    if (variant.emitsConnectionEvents) {
      it('reports its state as `waiting` while the client is disconnected, and as `ready` after it reconnects', async () => {
        proxy.refuse()
        proxy.cutAll()
        await eventually(() => adapter.readiness === 'waiting', 'waiting')
        let called = 0
        adapter.onceReady(() => {
          called += 1
          expect(adapter.readiness).toBe('ready')
        })
        await proxy.accept()
        await eventually(() => called > 0, 'called back')
        await run(adapter, INCR)
        proxy.cutAll()
        await untilEpoch(client, 3)
        await eventually(() => adapter.readiness === 'ready', 'ready again')
        expect(called).toBe(1)
      })
    }

    it('calls an `onceReady` callback if the client is already ready or closed', async () => {
      await untilReady()
      client.destroy()
      await untilReady()
      expect(adapter.readiness).toBe('closed')
    })

    if (variant.emitsConnectionEvents) {
      it('becomes `closed` and calls pending callbacks if the client is closed while disconnected', async () => {
        proxy.refuse()
        proxy.cutAll()
        await eventually(() => adapter.readiness === 'waiting', 'waiting')
        const called = untilReady()
        client.destroy()
        // ioredis emits no event when it is closed between reconnect attempts. The next readiness check
        // detects it.
        expect(adapter.readiness).toBe('closed')
        await untilReady()
        await called
      })
    }

    it('is `closed` after a graceful quit', async () => {
      await client.quit()
      await eventually(() => adapter.readiness === 'closed', 'closed')
    })

    if (variant.emitsConnectionEvents) {
      it('is `closed` when the client stops reconnecting', async () => {
        const noReconnect = await open(variant, proxy.port, { noReconnect: true })
        const noReconnectAdapter = createAdapter(noReconnect.raw)
        proxy.cutAll()
        await eventually(() => noReconnectAdapter.readiness === 'closed', 'closed')
        noReconnect.destroy()
      })

      it('uses one set of client listeners for 500 `onceReady` callbacks, and removes the listeners afterwards', async () => {
        const before = listeners()
        const handlers = client.listeners('error')
        proxy.refuse()
        proxy.cutAll()
        await eventually(() => adapter.readiness === 'waiting', 'waiting')
        let called = 0
        const count = (): void => {
          called += 1
        }
        const withdraw = Array.from({ length: 500 }, () => adapter.onceReady(count))
        for (const event of EVENTS) expect(client.listeners(event), event).toBeLessThanOrEqual(3)
        // An added `error` listener would hide errors from a user who has none.
        expect(client.listeners('error')).toBe(handlers)
        for (const cancel of withdraw.slice(0, 200)) cancel()
        await proxy.accept()
        await eventually(() => called > 0, 'called back')
        expect(called).toBe(300)
        expect(listeners()).toBe(before)
      })

      it('removes its listeners from the client when all `onceReady` callbacks are cancelled', async () => {
        const before = listeners()
        proxy.refuse()
        proxy.cutAll()
        await eventually(() => adapter.readiness === 'waiting', 'waiting')
        const withdraw = [
          adapter.onceReady(() => expect.unreachable()),
          adapter.onceReady(() => expect.unreachable()),
        ]
        expect(listeners()).toBeGreaterThan(before)
        for (const cancel of withdraw) cancel()
        for (const cancel of withdraw) cancel()
        expect(listeners()).toBe(before)
        await proxy.accept()
        await eventually(() => adapter.readiness === 'ready', 'ready')
      })

      it('detects that the client is in subscriber mode, and refuses to run scripts on it (fault 54)', async () => {
        const messages = await open(variant, proxy.port, { resp: 2 })
        const subscribedAdapter = createAdapter(messages.raw)
        await messages.subscribe('channel')
        expect(subscribedAdapter.readiness).toBe('subscriber')
        expect(await failure(run(subscribedAdapter, INCR))).toMatchObject({
          kind: 'refused',
          outcome: 'not-applied',
        })
        messages.destroy()
      })
    }

    it('runs commands on a subscribed client if the protocol allows it', async (context) => {
      context.skip(!variant.subscribes, 'this release cannot subscribe after connecting')
      await client.subscribe('channel')
      expect(adapter.readiness).toBe(variant.runsCommandsWhileSubscribed ? 'ready' : 'subscriber')
      if (variant.runsCommandsWhileSubscribed) expect(await run(adapter, INCR, [variant.name])).toBe(1)
    })

    it('reports the connection state of a client that has never connected', async () => {
      const fresh = await variant.idle(proxy.port)
      const freshAdapter = createAdapter(fresh.raw)
      expect(proxy.accepted).toBe(1)
      expect(freshAdapter.readiness).toBe(UNUSED[variant.library].before)
      await new Promise<void>((resolve) => freshAdapter.onceReady(resolve))
      expect(freshAdapter.readiness).toBe(UNUSED[variant.library].after)
      fresh.destroy()
    })
  })
}
