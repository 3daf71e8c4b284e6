import { expect, test } from 'vitest'
import { inMemory, MetricsCollector } from './metrics-collector.ts'
import { pastTick } from '../../support/ticks.ts'

const GAUGE = 'holdfast.job.last_success'

test('the last success is 0 until there is one, -1 after a reset, and returns with the next run', async () => {
  const metrics = new MetricsCollector({ names: true })
  const holdfast = await inMemory()
  await expect(
    holdfast.once('report', { at: pastTick(1) }, () => Promise.reject(new Error('x'))),
  ).rejects.toThrow('x')
  expect(await metrics.series(GAUGE)).toMatchObject([{ value: 0 }])
  await holdfast.resetJob('report')
  expect(await metrics.total(GAUGE)).toBe(-1)
  await holdfast.once('report', { at: pastTick(1) }, () => 0)
  expect(await metrics.total(GAUGE)).toBeGreaterThan(0)
})

test('a reset keeps a series that other jobs share', async () => {
  const metrics = new MetricsCollector()
  const holdfast = await inMemory()
  for (const name of ['kept', 'retired']) await holdfast.once(name, { at: pastTick(1) }, () => 0)
  await holdfast.resetJob('retired')
  expect(await metrics.total(GAUGE)).toBeGreaterThan(0)
})
