/** Servers that lack a command, or enforce hash slots behind a single address. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openFixture, type RedisFixture } from '../../../faults/support/fixture.ts'
import { HoldfastGroup } from '../../../faults/support/clients.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'

const LIBRARIES = ['ioredis 5', 'ioredis 6', 'node-redis 5', 'node-redis 6', 'valkey-glide 2'] as const

let lacking: RedisFixture
let slots: RedisFixture
beforeAll(async () => {
  lacking = await openFixture(['TIME', 'INCR'].flatMap((command) => ['--rename-command', command, '']))
  slots = await openFixture(['--cluster-enabled', 'yes'])
  await slots.command('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383)
  await eventually(
    async () => String(await slots.command('CLUSTER', 'INFO')).includes('state:ok'),
    'slots are served',
  )
})
afterAll(async () => {
  await lacking[Symbol.asyncDispose]()
  await slots[Symbol.asyncDispose]()
})

describe.each(LIBRARIES)('a restricted server with %s', (library) => {
  test('an acquire fails with an error that names the command that the script needs and the server lacks', async () => {
    await using crowd = new HoldfastGroup()
    const holdfast = await crowd.open(library, { kind: 'server', port: lacking.port })
    await expect(holdfast.permitSemaphore(library, { permits: 1 }).acquire()).rejects.toThrow(/needs TIME\b/)
    await expect(holdfast.fencedLock(`fenced ${library}`).acquire()).rejects.toThrow(
      /needs TIME; set fencingTokens: 'counter'/,
    )
  })

  test.each(['a}b', 'a{b', '{}x'])(
    'an acquire fails with a hash slot error when the braces in the name %s form no valid hash tag',
    async (name) => {
      await using crowd = new HoldfastGroup()
      const holdfast = await crowd.open(library, { kind: 'server', port: slots.port })
      const objects = [holdfast.lock(name), holdfast.mutex(name), holdfast.semaphore(name, { permits: 1 })]
      for (const object of objects)
        await expect(object.acquire()).rejects.toThrow(
          `enforces hash slots, so the name '${name}' cannot be used`,
        )
    },
  )

  test('a new instance can acquire and list a multiLock whose members are in different slots', async () => {
    await using crowd = new HoldfastGroup()
    const holdfast = await crowd.open(library, { kind: 'server', port: slots.port })
    await holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')]).using(async () => {
      const names: string[] = []
      for await (const { name } of holdfast.locks()) names.push(name)
      expect(names.sort()).toEqual(['a', 'b'])
    })
  })
})

test('a fair lock evicts a waiter whose deadline has passed, even if the server lacks the TIME command', async () => {
  await lacking.command('RPUSH', 'redisson_lock_queue:{fair}', 'dead:1')
  await lacking.command('ZADD', 'redisson_lock_timeout:{fair}', Date.now() - 1_000, 'dead:1')
  expect(
    await lacking
      .holdfast()
      .fairLock('fair')
      .using(() => 'done'),
  ).toBe('done')
})

test('locks() rejects when a non-cluster client is connected to one node of a cluster', async () => {
  await using cluster = await startCluster({ primaries: 2, replicas: 0, noFailover: true })
  await using crowd = new HoldfastGroup()
  const holdfast = await crowd.open('ioredis 6', { kind: 'server', port: cluster.port })
  await expect(holdfast.locks().next()).rejects.toThrow(/one node of a cluster.*Use a cluster client/)
})

test("a waiter with `subscriber: 'off'` polls and emits no `subscribe-failed` diagnostic event", async () => {
  const diagnoses = lacking.record('holdfast:diagnosis')
  const held = await lacking.holdfast().lock('polled').acquire()
  const waiter = lacking.holdfast({ subscriber: 'off' }).lock('polled')
  expect(await waiter.tryAcquire({ waitTime: 300, pollInterval: 20 })).toBeNull()
  await held.release()
  expect(diagnoses.map(({ kind }) => kind)).not.toContain('subscribe-failed')
})

test.each([
  ['maxmemory', 'OOM'],
  ['min-replicas-to-write', 'NOREPLICAS'],
])(
  'the doctor reports that the setting %s blocks writes, even if the ACL denies INFO',
  async (setting, code) => {
    await using fixture = await openFixture()
    await fixture.command('ACL', 'SETUSER', 'app', 'on', '>secret', '~*', '&*', '+@all', '-@dangerous')
    const holdfast = fixture.holdfast({}, fixture.ioredis({ username: 'app', password: 'secret' }))
    const failedTrials = async () =>
      (await holdfast.doctor()).findings.filter(({ code }) => code === 'trial-failed')
    expect(await failedTrials()).toEqual([])
    await fixture.command('CONFIG', 'SET', setting, 1)
    expect(await failedTrials()).toMatchObject([
      { severity: 'error', what: expect.stringContaining(code) as string },
    ])
  },
)
