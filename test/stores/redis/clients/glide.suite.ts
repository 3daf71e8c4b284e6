/** What is peculiar to valkey-glide: nothing is told of links, and connections of our own are no clients of the library. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createAdapter, subscriberFrom } from '../../../../src/stores/redis/clients/detect.js'
import { type ClientAdapter, passThroughRun } from '../../../../src/stores/redis/clients/adapter.js'
import { eventually } from '../../../support/eventually.js'
import { GlideClient } from '../../../support/glide.js'
import { startProxy, type Proxy } from '../../../support/proxy.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { failure, INCR, delivery, run } from './calls.js'
import { open, type OpenClient, type Variant } from './variants.js'

const NO_EVENTS = { onMessage: () => undefined, onResync: () => undefined, onDown: () => undefined }

export function describeGlide(variant: Variant): void {
  describe(`${variant.name} tells nothing of its links`, () => {
    let server: RedisServer
    let proxy: Proxy
    let client: OpenClient
    let port: ClientAdapter

    beforeAll(async () => {
      server = await startRedis()
    })
    beforeEach(async () => {
      await server.send('FLUSHALL')
      proxy = await startProxy({ port: server.port })
      client = await open(variant, proxy.port)
      port = createAdapter(client.raw)
    })
    afterEach(async () => {
      await port.close()
      client.destroy()
      proxy.close()
    })
    afterAll(async () => {
      await server.stop()
    })

    /** The link is down, and a command was in want of it. */
    async function inDoubt(): Promise<void> {
      proxy.refuse()
      proxy.cutAll()
      await eventually(async () => {
        await run(port, INCR, ['lost']).catch(() => undefined)
        return port.readiness === 'waiting'
      }, 'waiting')
    }

    it('is waiting once a command has failed for want of a link, until the server answers', async () => {
      await inDoubt()
      let called = 0
      for (let i = 0; i < 3; i += 1)
        port.onceReady(() => {
          called += 1
          expect(port.readiness).toBe('ready')
        })
      await proxy.accept()
      await eventually(() => called === 3, 'called back')
      expect(await run(port, INCR)).toBe(1)
      expect(called).toBe(3)
    })

    it('calls nobody back who waits no more', async () => {
      await inDoubt()
      const withdraw = [
        port.onceReady(() => expect.unreachable()),
        port.onceReady(() => expect.unreachable()),
      ]
      for (const give of withdraw) give()
      await proxy.accept()
      await eventually(
        () =>
          client.command('ECHO', 'x').then(
            (x) => x === 'x',
            () => false,
          ),
        'a link',
      )
      await new Promise<void>((resolve) => port.onceReady(resolve))
      expect(port.readiness).toBe('ready')
    })

    it('is ready again when a command that was under way is answered', async () => {
      const gate = proxy.holdRequests('EVALSHA')
      const late = failure(run(port, INCR))
      expect(await late).toMatchObject({ kind: 'connection', outcome: 'unknown' })
      expect(port.readiness).toBe('waiting')
      gate.release()
      await new Promise<void>((resolve) => port.onceReady(resolve))
      expect(port.readiness).toBe('ready')
    })

    it('calls back those who wait when the client is closed', async () => {
      await inDoubt()
      const called = new Promise<void>((resolve) => port.onceReady(resolve))
      client.destroy()
      await called
      expect(port.readiness).toBe('closed')
    })

    it('sends nothing to a client that is closed', async () => {
      client.destroy()
      const sent = delivery()
      const error = await failure(port.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(sent)))
      expect(error).toMatchObject({ kind: 'closed', outcome: 'not-applied' })
    })

    it('takes what the library does not send for lack of room as not sent', async () => {
      const narrow = await GlideClient.createClient({
        addresses: [{ host: '127.0.0.1', port: proxy.port }],
        inflightRequestsLimit: 1,
        requestTimeout: 5_000,
      })
      const narrowPort = createAdapter(narrow)
      await run(narrowPort, INCR)
      const gate = proxy.holdReplies('EVALSHA')
      const first = run(narrowPort, INCR).catch((error: unknown) => error)
      await gate.caught()
      expect(await failure(run(narrowPort, INCR))).toMatchObject({
        kind: 'connection',
        outcome: 'not-applied',
      })
      expect(narrowPort.readiness).toBe('ready')
      gate.release()
      expect(await first).toBe(2)
      narrow.close()
    })

    it('keeps the order of commands for one key, which the library does not', async () => {
      const numbers = Array.from({ length: 200 }, (_, n) => String(n))
      const lengths = numbers.map((n) => port.command(['RPUSH', 'list', n], 'list', delivery()))
      const elsewhere = port.command(['SET', 'other', '1'], 'other', delivery())
      expect(await Promise.race([elsewhere, ...lengths.slice(2)])).toBe('OK')
      expect(await Promise.all(lengths)).toEqual(numbers.map((n) => Number(n) + 1))
      expect(await server.send('LRANGE', 'list', '0', '-1')).toEqual(numbers)
    })

    it('sends what comes behind a command that has failed', async () => {
      await server.send('SET', 'text', 'x')
      const failing = failure(port.command(['HGET', 'text', 'f'], 'text', delivery()))
      const next = port.command(['GET', 'text'], 'text', delivery())
      expect(await failing).toMatchObject({ kind: 'wrong-type' })
      expect(await next).toBe('x')
    })

    it('does not send a command that was given up while it waited for one before it', async () => {
      const gate = proxy.holdReplies('SET')
      const first = port.command(['SET', 'key', '1'], 'key', delivery())
      const given = delivery()
      const second = failure(port.command(['SET', 'key', '2'], 'key', given))
      await gate.caught()
      given.abandoned = true
      gate.release()
      expect(await first).toBe('OK')
      expect(await second).toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
      expect(given.sends).toBe(0)
      expect(await server.send('GET', 'key')).toBe('1')
    })

    it('refuses a client of the library for messages', () => {
      expect(() => subscriberFrom(client.raw, NO_EVENTS)).toThrow(/leave `subscriber` at 'auto'/)
    })

    it.each([
      ['does not tell its settings', undefined, /does not expose its settings/],
      [
        'has passwords that the library makes',
        { addresses: [{ host: '127.0.0.1' }], credentials: { username: 'u', iamConfig: {} } },
        /IAM/,
      ],
    ])('opens no connection with the settings of a client that %s', async (_name, config, message) => {
      const raw = client.raw as GlideClient
      const view = Object.create(raw, { config: { value: config } }) as GlideClient
      const subscriber = createAdapter(view).createSubscriber(NO_EVENTS, false)
      await expect(subscriber.subscribe('a')).rejects.toMatchObject({ kind: 'refused' })
      await expect(subscriber.subscribe('a')).rejects.toThrow(message)
      await subscriber.close()
      expect(proxy.accepted).toBe(1)
    })
  })
}
