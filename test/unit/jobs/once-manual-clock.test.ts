import { expect, test } from 'vitest'
import { connect, ManualClock } from '../../../src/index.ts'

test("once() names a ManualClock's start time as the reason why it refuses today's date", async () => {
  await using holdfast = await connect('memory:', { clock: new ManualClock() })
  await expect(holdfast.once('report', { at: new Date() }, () => 0)).rejects.toThrow(
    /The ManualClock is at 1970-01-01.*new ManualClock\(Date\.now\(\)\)/,
  )
})

test("once() accepts today's date on a ManualClock that starts now", async () => {
  await using holdfast = await connect('memory:', { clock: new ManualClock(Date.now()) })
  expect(await holdfast.once('report', { at: new Date() }, () => 0)).toEqual({ ran: true, value: 0 })
})
