import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../src/index.ts'
import { startMasters } from '../support/masters.ts'
import { startRedis } from '../support/server.ts'
import { briefSuite } from './brief.suite.ts'
import { startForSuite } from './servers.ts'
import { redLockSmokeTest } from './smoke.suite.ts'

const server = startForSuite(startRedis)

briefSuite(() => server().url)

test('a watch reports a change of its key', async () => {
  await using holdfast = await connect(server().url, { commandTimeout: 20_000 })
  const redis = new Redis(server().url)
  onTestFinished(() => redis.disconnect())
  const changed: string[] = []
  await holdfast.watch('config', { interval: 100, onChange: ({ key }) => changed.push(key) }).ready
  await redis.set('config', 'new')
  await expect.poll(() => changed).toEqual(['config'])
})

const masters = startForSuite(() => startMasters({ count: 3 }))

redLockSmokeTest('three servers', () =>
  Promise.resolve(
    masters().servers.map(({ url }) => {
      const raw = new Redis(url)
      return { raw, destroy: () => raw.disconnect() }
    }),
  ),
)
