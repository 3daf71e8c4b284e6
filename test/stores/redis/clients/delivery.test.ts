/** A call may claim that it ran at most once, or not at all, only if no other copy can have reached the server. */
import { createHash } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { abandon, newDelivery, type Delivery } from '../../../../src/engine/engine.js'
import {
  passThroughRun,
  type AdapterError,
  type RawReply,
} from '../../../../src/stores/redis/clients/adapter.js'
import {
  evalCommand,
  evalshaCommand,
  runCommand,
  runScript,
  type CommandConnection,
} from '../../../../src/stores/redis/clients/shared/run-script.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const source = "return redis.call('incr', KEYS[1])"
const script = { name: 'increment', source, sha: createHash('sha1').update(source).digest('hex') }
const CALL = { script, keys: ['counter'], args: [] }

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

type Fault = 'resent' | 'refused' | 'unanswered' | 'abandoned' | 'disconnected'

/** Increments a counter from 0, and applies the faults to `command`. EVAL follows an EVALSHA that got NOSCRIPT. */
async function increment(
  command: string,
  faults: readonly Fault[],
  delivery: Delivery,
  isCached = command === 'EVALSHA',
) {
  await server.send('CONFIG', 'SET', 'min-replicas-to-write', 0)
  await server.send('DEL', 'counter')
  await server.send('SCRIPT', ...(isCached ? ['LOAD', source] : ['FLUSH']))
  const send = async (args: readonly string[]): Promise<unknown> => {
    if (args[0] !== command) return server.send(...args)
    if (faults.includes('resent')) {
      await server.send(...args).catch(() => undefined)
      Object.assign(connection, { connectionGeneration: 1 })
    }
    if (faults.includes('refused')) await server.send('CONFIG', 'SET', 'min-replicas-to-write', 1)
    if (faults.includes('abandoned')) abandon(delivery)
    if (faults.includes('disconnected')) Object.assign(connection, { readiness: 'connecting' })
    const reply = await server.send(...args)
    if (faults.includes('unanswered')) throw new Error('Connection is closed.')
    return reply
  }
  const connection: CommandConnection = {
    cluster: false,
    readiness: 'ready',
    connectionGeneration: 0,
    now: () => 500,
    evalsha: (call) => send(evalshaCommand(call)),
    evaluate: (call) => send(evalCommand(call)),
    sendCommand: send,
    decode: (reply) => reply as RawReply,
    onReadonly: () => undefined,
  }
  const pending =
    command === 'INCR'
      ? runCommand(connection, { args: ['INCR', 'counter'], key: 'counter' }, delivery)
      : runScript(connection, CALL, passThroughRun(delivery))
  const outcome = await pending.then(
    () => 'answered',
    (error: unknown) => (error as AdapterError).outcome,
  )
  return { outcome, runs: Number(await server.send('GET', 'counter')), atMostOnce: delivery.atMostOnce }
}

describe.each(['INCR', 'EVALSHA', 'EVAL'])('a call that ends with %s', (command) => {
  test.for([
    { faults: [], outcome: 'answered', runs: 1, atMostOnce: true },
    { faults: ['resent'], outcome: 'answered', runs: 2, atMostOnce: false },
    { faults: ['refused'], outcome: 'not-applied', runs: 0, atMostOnce: true },
    { faults: ['resent', 'refused'], outcome: 'unknown', runs: 1, atMostOnce: false },
    { faults: ['unanswered'], outcome: 'unknown', runs: 1, atMostOnce: false },
  ] as const)('is $outcome with the faults $faults', async ({ faults, ...expected }) => {
    expect(await increment(command, faults, newDelivery())).toEqual(expected)
    const retry = { ...newDelivery(), sends: 1, firstSentAtMs: 100, atMostOnce: true }
    await increment(command, faults, retry)
    expect(retry).toMatchObject({ atMostOnce: false, firstSentAtMs: 100, lastSentAtMs: 500 })
  })

  test.for([
    ['not-applied', 0],
    ['unknown', 1],
  ] as const)('is %s and not sent if its caller has given up after %i sends', async ([outcome, sends]) => {
    const delivery = { ...newDelivery(), sends, abandoned: true, atMostOnce: true }
    expect(await increment(command, [], delivery)).toEqual({ outcome, runs: 0, atMostOnce: false })
  })
})

test.for([
  { faults: ['abandoned'], outcome: 'not-applied' },
  { faults: ['disconnected'], outcome: 'not-applied' },
  { faults: ['resent', 'abandoned'], outcome: 'unknown' },
  { faults: ['resent', 'disconnected'], outcome: 'unknown' },
] as const)(
  'after NOSCRIPT and $faults, a call sends no EVAL and is $outcome',
  async ({ faults, outcome }) => {
    expect(await increment('EVALSHA', faults, newDelivery(), false)).toMatchObject({ outcome, runs: 0 })
  },
)
