/** Tests how an adapter runs scripts. Runs for every client library. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { type ClientAdapter, passThroughRun } from '../../../../src/stores/redis/clients/adapter.ts'
import { ManualClock } from '../../../../src/util/clock.ts'
import { simulateEachTest } from '../../../sim/each-test.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy, type Proxy } from '../../../support/proxy.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { commandCounts, ECHO, failure, INCR, delivery, run, script } from './calls.ts'
import { open, untilEpoch, type OpenClient, type Settings, type Variant } from './variants.ts'

export function describeScripts(variant: Variant): void {
  describe(`the ${variant.name} adapter`, () => {
    let server: RedisServer
    let proxy: Proxy
    let client: OpenClient
    let adapter: ClientAdapter
    const others: OpenClient[] = []

    beforeAll(async () => {
      server = await startRedis()
    })
    simulateEachTest()
    beforeEach(async () => {
      server.joinSimulation()
      await server.send('FLUSHALL')
      await server.send('SCRIPT', 'FLUSH')
      proxy = await startProxy({ port: server.port })
      client = await open(variant, proxy.port)
      adapter = createAdapter(client.raw)
    })
    afterEach(async () => {
      await adapter.close()
      client.destroy()
      for (const other of others.splice(0)) other.destroy()
      proxy.close()
    })
    afterAll(async () => {
      await server.stop()
    })

    /** Returns an adapter for another client with these settings, through the same proxy. */
    async function adapterWith(settings: Settings): Promise<ClientAdapter> {
      const other = await open(variant, proxy.port, settings)
      others.push(other)
      return createAdapter(other.raw)
    }

    it('sends EVALSHA, and EVAL only while the server does not know the script', async () => {
      await run(adapter, INCR)
      await server.send('CONFIG', 'RESETSTAT')
      expect(await run(adapter, INCR)).toBe(2)
      expect(await commandCounts(server)).toMatchObject({ evalsha: 1 })
      expect(await commandCounts(server)).not.toHaveProperty('eval')
      await server.send('SCRIPT', 'FLUSH')
      await server.send('CONFIG', 'RESETSTAT')
      expect(await run(adapter, INCR)).toBe(3)
      expect(await run(adapter, INCR)).toBe(4)
      expect(await commandCounts(server)).toMatchObject({ evalsha: 2, eval: 1, incr: 2 })
    })

    it("records how often and when a script was sent in the call's `Delivery` record", async () => {
      const before = performance.now()
      const first = delivery()
      await adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(first))
      const second = delivery()
      await adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(second))
      expect(first).toMatchObject({ sends: 2, atMostOnce: true })
      expect(second).toMatchObject({ sends: 1, atMostOnce: true })
      expect(second.firstSentAtMs).toBe(second.lastSentAtMs)
      const times = [before, first.firstSentAtMs, first.lastSentAtMs, second.firstSentAtMs, performance.now()]
      expect(times).toEqual([...times].sort((a, b) => a - b))
    })

    it('reports that a script may have run more than once when two calls share one `Delivery` record', async () => {
      const used = delivery()
      await adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(used))
      await adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(used))
      expect(used).toMatchObject({ sends: 3, atMostOnce: false })
    })

    it('reads the send times in a `Delivery` record from the injected clock', async () => {
      const clock = new ManualClock()
      clock.block(12_345)
      const stamped = delivery()
      await createAdapter(client.raw, clock).run(
        { script: INCR, keys: ['key'], args: [] },
        passThroughRun(stamped),
      )
      expect(stamped).toMatchObject({ firstSentAtMs: 12_345, lastSentAtMs: 12_345 })
    })

    const REPLIES: readonly (readonly [lua: string, reply: unknown])[] = [
      ['return 7', 7],
      ['return -4503599627370497', -4503599627370497],
      ["return '7'", '7'],
      ["return ''", ''],
      ["return redis.status_reply('FINE')", 'FINE'],
      ['return false', null],
      ['return true', 1],
      ['return {}', []],
      [
        "return {1, '1', false, {2, {'b', 3}}, redis.status_reply('OK')}",
        [1, '1', null, [2, ['b', 3]], 'OK'],
      ],
      ["redis.call('hset', KEYS[1], 'f', '1') return redis.call('hgetall', KEYS[1])", ['f', '1']],
      [
        "redis.setresp(3) redis.call('hset', KEYS[1], 'f', '1') return redis.call('hgetall', KEYS[1])",
        ['f', '1'],
      ],
      ["redis.setresp(3) redis.call('sadd', KEYS[1], 'm') return redis.call('smembers', KEYS[1])", ['m']],
    ]
    const SETTINGS: readonly (readonly [string, Settings])[] = [
      ['default settings', {}],
      ['RESP2', { resp: 2 }],
      ['RESP3', { resp: 3 }],
      ['unusual reply types over RESP2', { unusualReplyTypes: true, resp: 2 }],
      ['unusual reply types over RESP3', { unusualReplyTypes: true, resp: 3 }],
    ]
    it.each(SETTINGS)('normalises script replies, with %s', async (_name, settings) => {
      const other = await adapterWith(settings)
      for (const [lua, reply] of REPLIES) {
        await server.send('DEL', 'key')
        expect(await run(other, script(lua)), lua).toEqual(reply)
      }
    })

    it.each(SETTINGS)('round-trips any string, with %s', async (_name, settings) => {
      const texts = [
        '',
        ' ',
        'ключ',
        '🔒\u0000\r\n',
        '"\\',
        '\uFEFFx',
        '007',
        '$5\r\nhello',
        'a'.repeat(70_000),
      ]
      expect(await run(await adapterWith(settings), ECHO, ['{k}', ...texts], texts)).toEqual([
        ['{k}', ...texts],
        texts,
      ])
    })

    it('uses the database of the client', async () => {
      const elsewhere = await adapterWith({ database: 3 })
      await new Promise<void>((resolve) => elsewhere.onceReady(resolve))
      await run(elsewhere, INCR, ['there'])
      expect(
        await run(adapter, script("redis.call('select', 3) return redis.call('get', KEYS[1])"), ['there']),
      ).toBe('1')
    })

    it('passes calls to the client in the same tick, without waiting for replies', async () => {
      await run(adapter, INCR)
      const gate = proxy.holdReplies('EVALSHA')
      const deliveries = Array.from({ length: 64 }, delivery)
      const calls = deliveries.map((p) =>
        adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(p)),
      )
      expect(deliveries.every(({ sends }) => sends === 1)).toBe(true)
      await gate.caught()
      await gate.caught()
      gate.release()
      const replies = (await Promise.all(calls)) as number[]
      const inOrder = variant.keepsOrder ? replies : [...replies].sort((a, b) => a - b)
      expect(inOrder).toEqual(deliveries.map((_, i) => i + 2))
      expect(deliveries.every(({ atMostOnce: once }) => once)).toBe(true)
    })

    it('sends nothing for a call that the caller has already abandoned', async () => {
      const before = proxy.requests.length
      const abandoned = { ...delivery(), abandoned: true }
      const error = await failure(
        adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(abandoned)),
      )
      expect(error).toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
      expect(abandoned.sends).toBe(0)
      expect(proxy.requests.length).toBe(before)
    })

    it('does not fall back to EVAL if the caller abandoned the call before the NOSCRIPT reply arrived', async () => {
      const gate = proxy.holdReplies('EVALSHA')
      const abandoned = delivery()
      const result = failure(
        adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(abandoned)),
      )
      await gate.caught()
      abandoned.abandoned = true
      gate.release()
      expect(await result).toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
      expect(abandoned.sends).toBe(1)
      expect(proxy.count('EVAL')).toBe(0)
      expect(await server.send('GET', 'key')).toBeNull()
    })

    it('sends the next call with EVAL directly if the previous call was abandoned and then received NOSCRIPT', async () => {
      const gate = proxy.holdReplies('EVALSHA')
      const abandoned = delivery()
      const result = failure(
        adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(abandoned)),
      )
      await gate.caught()
      abandoned.abandoned = true
      gate.release()
      await result
      // The server may still be slow, so the next call avoids a second NOSCRIPT round trip.
      const next = delivery()
      expect(await adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(next))).toBe(1)
      expect(next).toMatchObject({ sends: 1, atMostOnce: true })
      expect([proxy.count('EVALSHA'), proxy.count('EVAL')]).toEqual([1, 1])
      // The script is now cached.
      expect(await run(adapter, INCR)).toBe(2)
      expect([proxy.count('EVALSHA'), proxy.count('EVAL')]).toEqual([2, 1])
    })

    it('does not queue EVAL if the client is closed right after NOSCRIPT', async () => {
      let reads = 0
      const sent = Object.defineProperty(delivery(), 'abandoned', {
        get: () => {
          reads += 1
          // The second read of `abandoned` happens between NOSCRIPT and EVAL.
          if (reads === 2) client.destroy()
          return false
        },
      })
      const error = await failure(
        adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(sent)),
      )
      expect(error).toMatchObject({ kind: 'connection', outcome: 'not-applied' })
      expect(sent.sends).toBe(1)
      expect(proxy.count('EVAL')).toBe(0)
    })

    it('reports that a script may have run more than once if the connection breaks during the call', async () => {
      await run(adapter, INCR)
      proxy.dropReply('EVALSHA')
      const cut = delivery()
      const result = adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(cut))
      if (variant.resends) {
        expect(await result).toBe(3)
      } else {
        expect(await failure(result)).toMatchObject({ kind: 'connection', outcome: 'unknown' })
        expect(await server.send('GET', 'key')).toBe('2')
      }
      expect(cut).toMatchObject({ sends: 1, atMostOnce: false })
      await untilEpoch(client, 2)
      const next = delivery()
      await adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(next))
      expect(next.atMostOnce).toBe(true)
    })

    it('assumes that a call sent just as the connection breaks may run twice, unless the client library never resends commands', async () => {
      await run(adapter, INCR)
      proxy.cutAll()
      const late = delivery()
      const result = adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(late))
      const count = await result.catch(() => undefined)
      // valkey-glide has no connection events, but it never resends, so a reply proves a single send.
      expect(late.atMostOnce).toBe(!variant.emitsConnectionEvents && count === 2)
    })

    it('reports an unknown outcome if the client is closed during a call', async () => {
      await run(adapter, INCR)
      const gate = proxy.holdReplies('EVALSHA')
      const result = failure(
        adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(delivery())),
      )
      await gate.caught()
      client.destroy()
      expect(await result).toMatchObject({ kind: 'connection', outcome: 'unknown' })
      expect(adapter.readiness).toBe('closed')
    })

    if (variant.resends) {
      it('assumes that a resent script may have run twice, even if the resend was answered with NOSCRIPT', async () => {
        await run(adapter, INCR)
        proxy.refuse()
        proxy.dropReply('EVALSHA')
        const cut = delivery()
        const result = adapter.run({ script: INCR, keys: ['key'], args: [] }, passThroughRun(cut))
        await eventually(async () => (await server.send('GET', 'key')) === '2', 'the script has run')
        await server.send('SCRIPT', 'FLUSH')
        await proxy.accept()
        expect(await result).toBe(3)
        expect(cut).toMatchObject({ sends: 2, atMostOnce: false })
      })

      it('reports an unknown outcome if a resent script is refused', async () => {
        await run(adapter, INCR)
        proxy.refuse()
        proxy.dropReply('EVALSHA')
        const result = failure(run(adapter, INCR))
        await eventually(async () => (await server.send('GET', 'key')) === '2', 'the script has run')
        await server.send('CONFIG', 'SET', 'maxmemory', '1')
        await proxy.accept()
        expect(await result).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
        await server.send('CONFIG', 'SET', 'maxmemory', '0')
      })
    }

    it("rejects a call that was queued in the user's open MULTI", async () => {
      await run(adapter, INCR)
      await client.command('MULTI')
      const error = await failure(run(adapter, INCR))
      expect(error).toMatchObject({ kind: 'refused', outcome: 'unknown' })
      expect(error.message).toMatch(/MULTI/)
      await client.command('DISCARD')
    })

    it('can be closed repeatedly, and leaves the client open', async () => {
      await adapter.close()
      await adapter.close()
      expect(await client.command('PING')).toBe('PONG')
      expect(adapter.readiness).toBe('ready')
    })
  })
}
