/** A scheduled job whose process dies during a run. */
import { expect, test } from 'vitest'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import { openFixture } from '../support/fixture.ts'
import { pastTick } from '../../support/ticks.ts'

simulateEachTest()

const DONE = { ran: false, reason: 'done' }

test('the tick of a killed process is never repeated, and the next one runs once the lock has expired', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const runTick = (n: number) => holdfast.once('report', { at: pastTick(n) }, () => n)
  const dying = fixture.spawn('dying', { lockWatchdogTimeout: 4_000 })
  await new Promise((running) => {
    void dying.process.run(() =>
      dying.holdfast.once('report', { at: pastTick(1) }, () => new Promise(running)),
    )
  })
  dying.process.kill()
  expect(await Promise.all([runTick(1), runTick(2)])).toEqual([DONE, { ran: false, reason: 'running' }])

  await eventually(async () => !(await holdfast.lock('report').isLocked()), 'the lock expires')
  expect(await runTick(1)).toEqual(DONE)
  expect(await runTick(2)).toEqual({ ran: true, value: 2 })
})

test('with `attempts`, the tick of a killed process runs again once its lock has expired', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const retry = () => holdfast.once('report', { at: pastTick(1), attempts: 2 }, ({ tick }) => tick.attempt)
  const dying = fixture.spawn('dying')
  await new Promise((running) => {
    void dying.process.run(() =>
      dying.holdfast.once('report', { at: pastTick(1), leaseTime: 4_000 }, () => new Promise(running)),
    )
  })
  dying.process.kill()
  expect(await retry()).toEqual({ ...DONE, outcome: 'running' })
  await eventually(async () => (await holdfast.jobs())[0]?.outcome === 'crashed', 'the run counts as crashed')
  expect(await retry()).toEqual({ ran: true, value: 2 })
})
