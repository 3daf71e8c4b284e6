import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { connect, exponentialBackoff, RedisGuard, SqlGuard, type Holdfast } from '../../../src/index.ts'
import { observeLocks } from '../../../src/otel/observe-locks.ts'

type Call = (value: never, holdfast: Holdfast) => unknown

const ADDRESSES = [
  'redis://app:hunter2@host',
  'postgres://host/app?password=a@b&hunter2',
  'app:a/hunter2@host',
  'host=db password = hunter2',
]
const work = () => undefined
const open = async (options: object) => (await connect('memory:', options)).close()

/** Returns the call's error as a logger prints it, or '' if the value is accepted. */
async function errorOf(call: Call, value: unknown): Promise<string> {
  await using holdfast = await connect('memory:')
  try {
    await call(value as never, holdfast)
    return ''
  } catch (error) {
    return inspect(error)
  }
}

test.for<[string, Call]>([
  ['connect', open],
  ['defaults', (defaults) => open({ defaults })],
  ['identity', (identity) => open({ identity })],
  ['replication', (replication) => open({ replication })],
  ['zookeeper', (zookeeper) => open({ zookeeper })],
  ['zookeeper.tls', (tls) => open({ zookeeper: { tls } })],
  ['lock', (options, holdfast) => holdfast.lock('a', options)],
  ['spinLock', (options, holdfast) => holdfast.spinLock('a', options)],
  ['using', (options, holdfast) => holdfast.lock('a').using(options, work)],
  ['once', (options, holdfast) => holdfast.once('a', options, work)],
  ['permitSemaphore', (options, holdfast) => holdfast.permitSemaphore('a', options)],
  ['wait', (options, holdfast) => holdfast.countDownLatch('a').wait(options)],
  ['permits', (options, holdfast) => holdfast.permitSemaphore('a', { permits: 1 }).acquire(options)],
  ['semaphore', (options, holdfast) => holdfast.semaphore('a', options)],
  ['trySet', (options, holdfast) => holdfast.semaphore('a').trySet(1, options)],
  ['semaphore.using', (options, holdfast) => holdfast.semaphore('a').using(options, work)],
  ['singleFlight', (options, holdfast) => holdfast.singleFlight('a', options, work)],
  ['watch', (options, holdfast) => holdfast.watch('a', options)],
  ['redLock', (options, holdfast) => holdfast.redLock('a', [holdfast], options)],
  [
    'detach',
    async (options, holdfast) => {
      await using lease = await holdfast.lock('a').acquire()
      await lease.detach(options)
    },
  ],
  [
    'adopt',
    async (options, holdfast) => {
      const lease = await holdfast.lock('a').acquire()
      await holdfast.adopt(await lease.detach({ leaseTime: 60_000 }), options)
    },
  ],
  ['mutex', (options, holdfast) => holdfast.mutex('a', options)],
  ['fairLock', (options, holdfast) => holdfast.fairLock('a', options)],
  ['observe', (options, holdfast) => holdfast.leader('a').observe(options)],
  ['cronCoordinator', (options, holdfast) => holdfast.cronCoordinator(options)],
  ['locks', (options, holdfast) => holdfast.locks(options).next()],
  ['jobs', (options, holdfast) => holdfast.jobs(options)],
  ['doctor', (options, holdfast) => holdfast.doctor(options)],
  ['close', (options, holdfast) => holdfast.close(options)],
  ['exponentialBackoff', exponentialBackoff],
  ['observeLocks', (options) => observeLocks(options)()],
  ['RedisGuard', (options) => new RedisGuard({}, options)],
  ['SqlGuard', (options) => new SqlGuard({ dialect: 'postgres', ...(options as object) })],
])('no error about an option of %s quotes the password of an address', async ([, call]) => {
  // The error for an unknown option lists all the others, so a new option is tested too.
  const keys = /known are ([^.]*)/.exec(await errorOf(call, { unknown: 1 }))?.[1]?.split(', ') ?? []
  expect(keys).not.toEqual([])
  for (const address of ADDRESSES)
    for (const options of [address, ...keys.map((key) => ({ [key]: address }))])
      expect.soft(await errorOf(call, options)).not.toContain('hunter2')
})

test.for([
  '271828',
  { login: 'app:271828' },
  { acl: 'digest:app:271828' },
  { tls: '271828' },
  { tls: { passphrase: 271828 } },
])('the error for the `zookeeper` option %j omits the value', async (zookeeper) => {
  const error = await errorOf(open, { zookeeper })
  expect(error).toContain('TypeError: zookeeper')
  expect(error).not.toContain('271828')
})
