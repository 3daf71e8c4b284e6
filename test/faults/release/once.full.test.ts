/** A scheduled job whose process dies during a run. */
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { Child } from '../child.js'
import { openFixture } from '../support/fixture.js'

const DONE = { ran: false, reason: 'done' }

test(
  'the tick of a killed process is never repeated, and the next one runs once the lock has expired',
  { timeout: 60_000 },
  async () => {
    await using fixture = await openFixture()
    const holdfast = fixture.holdfast()
    const runTick = (at: number) => holdfast.once('report', { at }, () => at)
    await using child = new Child('runs-tick', [String(fixture.port), '4000'])
    await child.printed('running')
    child.kill('SIGKILL')
    await child.ended
    expect(await Promise.all([runTick(1), runTick(2)])).toEqual([DONE, { ran: false, reason: 'running' }])

    await eventually(async () => !(await holdfast.lock('report').isLocked()), 'the lock expires', 20_000)
    expect(await runTick(1)).toEqual(DONE)
    expect(await runTick(2)).toEqual({ ran: true, value: 2 })
  },
)
