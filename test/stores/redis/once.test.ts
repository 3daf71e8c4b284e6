/** What is specific to `once()` on Redis: the scripts, the stored key, ACLs and lost replies. */
import fc from 'fast-check'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.js'
import { FREE } from '../../../src/engine/model/state.js'
import { claim, decodeTick, inspect } from '../../../src/engine/model/tick.js'
import { Holdfast } from '../../../src/index.js'
import { createAdapter } from '../../../src/stores/redis/clients/detect.js'
import { RedisEngine } from '../../../src/stores/redis/engine.js'
import { systemClock } from '../../../src/util/clock.js'
import { rulesFor } from '../../support/acl-page.js'
import { startProxy } from '../../support/proxy.js'
import { startRedis, type RedisServer } from '../../support/server.js'

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

const job = (): string => 'sent'

function open(options: { port?: number; username?: string; password?: string } = {}): Redis {
  const redis = new Redis({ host: '127.0.0.1', port: server.port, ...options })
  redis.on('error', () => undefined)
  onTestFinished(() => {
    redis.disconnect()
  })
  return redis
}

test('the scripts agree with the model on random stored text and claims', async () => {
  const engine = new RedisEngine(createAdapter(open()), { clock: systemClock, subscriber: undefined })
  const nowMs = Date.now()
  const name = 'holdfast_tick:model'
  const texts = fc.stringMatching(/^[0-9]{0,2}[ a]?[ab]?[ b]?$/)
  const claims = fc.record({
    atMs: fc.constantFrom(0, 1, 50, nowMs, nowMs + 7_200_000),
    owner: fc.constantFrom('a', 'b'),
  })
  const property = fc.asyncProperty(
    fc.option(texts),
    fc.array(claims, { maxLength: 6 }),
    async (text, ticks) => {
      await (text === null ? server.send('DEL', name) : server.send('SET', name, text))
      let state = text === null ? FREE : decodeTick(text)
      for (const tick of ticks) {
        const operation = { op: 'tick.claim', name, toleranceMs: 3_600_000, ...tick } as const
        const expected = claim(state, operation, nowMs)
        state = expected.state
        expect((await engine.execute(operation, newDelivery())).outcome).toBe(expected.reply.outcome)
        expect(await engine.execute({ op: 'tick.inspect', name }, newDelivery())).toEqual(
          inspect(state).reply,
        )
      }
    },
  )
  await fc.assert(property)
})

test('a job leaves one key without a TTL, however many ticks have run', async () => {
  await using holdfast = new Holdfast(open(), { keyPrefix: 'app:' })
  let owner = ''
  for (let at = 1; at <= 20; at++) await holdfast.once('stored', { at }, (lease) => (owner = lease.owner))
  expect(await server.send('KEYS', '*stored*')).toEqual(['holdfast_tick:app:stored'])
  expect(await server.send('GET', 'holdfast_tick:app:stored')).toBe(`20 ${owner}`)
  expect(await server.send('PTTL', 'holdfast_tick:app:stored')).toBe(-1)
})

test.for([
  ['~holdfast_tick:*', '~holdfast_tick:*'],
  ['+get', '+get'],
  ['+time', '+time'],
  ['+hdel', 'HDEL'],
  ['~redisson_unlock_latch:*', 'redisson_unlock_latch:'],
] as const)(
  'a user without %s gets an error that names the rule, and leaves the tick to others',
  async ([rule, text]) => {
    await server.send('FLUSHALL')
    const rules = rulesFor('once').filter((other) => other !== rule)
    await server.send('ACL', 'SETUSER', 'limited', 'reset', 'on', '>secret', ...rules)
    await using limited = new Holdfast(open({ username: 'limited', password: 'secret' }))
    await using other = new Holdfast(open())
    await expect(limited.once('app:x', { at: 1 }, job)).rejects.toThrow(text)
    expect(await other.once('app:x', { at: 1 }, job)).toMatchObject({ ran: true })
  },
)

test('rejects with ClosedError if close() ends its read of the last tick', async () => {
  const holdfast = await Holdfast.connect(server.url)
  // The script is then unknown, so the read needs a second round trip.
  await server.send('SCRIPT', 'FLUSH')
  const [run] = await Promise.allSettled([holdfast.once('closed', { at: 1 }, job), holdfast.close()])
  expect(run).toMatchObject({ reason: { code: 'HOLDFAST_CLOSED' } })
})

test('runs the tick although the reply to its claim is lost', async () => {
  using proxy = await startProxy({ port: server.port })
  await using holdfast = new Holdfast(open({ port: proxy.port }))
  await holdfast.once('lost', { at: 1 }, job)
  const claimOfTick = /holdfast_tick:lost 2 /
  proxy.dropReply(claimOfTick)
  expect(await holdfast.once('lost', { at: 2 }, job)).toEqual({ ran: true, value: 'sent' })
  expect(proxy.count(claimOfTick)).toBeGreaterThan(1)
})
