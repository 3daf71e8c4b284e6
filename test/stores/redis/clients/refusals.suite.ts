/** Tests how an adapter classifies error replies. Runs for every client library. */
import { mkdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { type ClientAdapter, passThroughRun } from '../../../../src/stores/redis/clients/adapter.ts'
import { eventually } from '../../../support/eventually.ts'
import { RespConnection } from '../../../support/resp-connection.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { failure, HGET, INCR, delivery, run, script, SET } from './calls.ts'
import { open, type OpenClient, type Variant } from './variants.ts'

const NOTHING_APPLIED = { outcome: 'not-applied' }
const UNAVAILABLE = { kind: 'unavailable', ...NOTHING_APPLIED }
const REFUSED = { kind: 'refused', ...NOTHING_APPLIED }

export function describeRefusals(variant: Variant): void {
  describe(`the ${variant.name} adapter`, () => {
    let server: RedisServer
    let client: OpenClient
    let adapter: ClientAdapter

    beforeAll(async () => {
      server = await startRedis()
    })
    beforeEach(async () => {
      await server.send('FLUSHALL')
      client = await open(variant, server.port)
      adapter = createAdapter(client.raw)
    })
    afterEach(() => {
      client.destroy()
    })
    afterAll(async () => {
      await server.stop()
    })

    /** Runs `test` with temporary server settings. */
    async function withConfig(settings: Readonly<Record<string, string>>, test: () => Promise<void>) {
      const before = new Map<string, string>()
      for (const [name, value] of Object.entries(settings)) {
        const [, old] = (await server.send('CONFIG', 'GET', name)) as [string, string]
        before.set(name, old)
        await server.send('CONFIG', 'SET', name, value)
      }
      try {
        await test()
      } finally {
        for (const [name, value] of before) await server.send('CONFIG', 'SET', name, value)
      }
    }

    it('classifies WRONGTYPE as `wrong-type`, and reports that the script was sent at most once', async () => {
      await server.send('SET', 'key', 'text')
      const sent = delivery()
      const error = await failure(
        adapter.run({ script: HGET, keys: ['key'], args: [] }, passThroughRun(sent)),
      )
      expect(error).toMatchObject({ name: 'AdapterError', kind: 'wrong-type' })
      expect(error.message).toMatch(/^WRONGTYPE/)
      expect(error.cause).toBeInstanceOf(Error)
      expect(sent.atMostOnce).toBe(true)
    })

    it('classifies OOM as `unavailable` (fault 117)', async () => {
      await run(adapter, SET, ['key'], ['value'])
      await withConfig({ maxmemory: '1', 'maxmemory-policy': 'noeviction' }, async () => {
        expect(await failure(run(adapter, SET, ['key'], ['value']))).toMatchObject(UNAVAILABLE)
      })
    })

    it('classifies READONLY as `unavailable`', async () => {
      await server.send('REPLICAOF', '127.0.0.1', '1')
      try {
        expect(await failure(run(adapter, INCR))).toMatchObject(UNAVAILABLE)
      } finally {
        await server.send('REPLICAOF', 'NO', 'ONE')
      }
    })

    it('classifies MASTERDOWN as `unavailable`', async () => {
      await run(adapter, INCR)
      await withConfig({ 'replica-serve-stale-data': 'no' }, async () => {
        await server.send('REPLICAOF', '127.0.0.1', '1')
        try {
          expect(await failure(run(adapter, INCR))).toMatchObject(UNAVAILABLE)
        } finally {
          await server.send('REPLICAOF', 'NO', 'ONE')
        }
      })
    })

    it('classifies NOREPLICAS as `unavailable`', async () => {
      await withConfig({ 'min-replicas-to-write': '1' }, async () => {
        expect(await failure(run(adapter, INCR))).toMatchObject(UNAVAILABLE)
      })
    })

    it('classifies MISCONF as `unavailable` (fault 117)', async () => {
      // A directory in place of the dump file makes saving fail.
      const obstacle = join(server.dir, 'dump.rdb')
      mkdirSync(obstacle)
      await withConfig({ save: '3600 1', 'stop-writes-on-bgsave-error': 'yes' }, async () => {
        await server.send('BGSAVE')
        await eventually(
          async () => /bgsave_status:err/.test(String(await server.send('INFO', 'persistence'))),
          'the save has failed',
        )
        expect(await failure(run(adapter, INCR))).toMatchObject(UNAVAILABLE)
      })
      rmdirSync(obstacle)
      await server.send('BGSAVE')
      await eventually(
        async () => /bgsave_status:ok/.test(String(await server.send('INFO', 'persistence'))),
        'the save has succeeded',
      )
      expect(await run(adapter, INCR)).toBe(1)
    })

    it('classifies LOADING as `unavailable`', async () => {
      await run(adapter, INCR)
      for (let i = 0; i < 100; i += 1) await server.send('SET', `load:${String(i)}`, 'x')
      await withConfig(
        { 'key-load-delay': '5000', 'loading-process-events-interval-bytes': '1024' },
        async () => {
          const connection = await RespConnection.open(server.port)
          // A command that arrives too early is answered only after loading has finished, so retry.
          await eventually(async () => {
            const state = { loading: true }
            const loaded = connection.send('DEBUG', 'RELOAD').finally(() => (state.loading = false))
            let error: unknown
            while (state.loading && typeof error !== 'object')
              error = await run(adapter, INCR).catch((e: unknown) => e)
            await loaded
            if (typeof error !== 'object') return false
            expect(error).toMatchObject(UNAVAILABLE)
            return true
          }, 'refused while the server loads')
          connection.close()
        },
      )
    })

    it("classifies BUSY, caused by another client's script, as `unavailable`", async () => {
      await run(adapter, INCR)
      await withConfig({ 'busy-reply-threshold': '50' }, async () => {
        const connection = await RespConnection.open(server.port)
        const endless = connection.send('EVAL', 'while true do end', '0').catch((error: unknown) => error)
        await eventually(
          () =>
            server.send('PING').then(
              () => false,
              () => true,
            ),
          'the server is busy',
        )
        expect(await failure(run(adapter, INCR))).toMatchObject(UNAVAILABLE)
        await server.send('SCRIPT', 'KILL')
        await endless
        connection.close()
      })
    })

    it('classifies NOPERM for EVALSHA as `refused`', async () => {
      await server.send('ACL', 'SETUSER', 'reader', 'on', '>secret', '~*', '&*', '+@all', '-@scripting')
      const limited = await open(variant, server.port, { username: 'reader', password: 'secret' })
      expect(await failure(run(createAdapter(limited.raw), INCR))).toMatchObject(REFUSED)
      limited.destroy()
    })

    it('classifies NOPERM inside a script as `refused` with an unknown outcome', async () => {
      await server.send('ACL', 'SETUSER', 'writer', 'on', '>secret', '~*', '&*', '+@all', '-publish')
      const limited = await open(variant, server.port, { username: 'writer', password: 'secret' })
      const both = script("redis.call('set', KEYS[1], 'x') return redis.call('publish', 'c', 'm')")
      const error = await failure(run(createAdapter(limited.raw), both))
      expect(error).toMatchObject({ kind: 'refused', outcome: 'unknown' })
      expect(await server.send('GET', 'key')).toBe('x')
      limited.destroy()
    })

    it.each([
      ['an unknown command', "redis.call('set', KEYS[1], 'x') return redis.call('nonsense')"],
      ['a Lua error', "redis.call('set', KEYS[1], 'x') error('boom')"],
      ['WRONGTYPE', "redis.call('set', KEYS[1], 'x') return redis.call('hget', KEYS[1], 'f')"],
    ])('reports an unknown outcome for %s after a write in a script', async (_name, lua) => {
      const error = await failure(run(adapter, script(lua)))
      expect(error.outcome).toBe('unknown')
      expect(error.kind).toBe(lua.includes('hget') ? 'wrong-type' : 'refused')
      expect(await server.send('GET', 'key')).toBe('x')
    })

    it('classifies a script that does not compile as `refused`', async () => {
      expect(await failure(run(adapter, script('this is no Lua')))).toMatchObject({ kind: 'refused' })
    })
  })
}
