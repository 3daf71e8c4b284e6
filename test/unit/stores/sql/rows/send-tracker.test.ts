/** A lease counts from `firstSentAtMs`, so that time must never be later than a write that may have taken effect. */
import { expect, test } from 'vitest'
import { newDelivery } from '../../../../../src/engine/engine.ts'
import {
  SendTracker,
  StatementTracker,
  type StatementRole,
} from '../../../../../src/stores/sql/rows/send-tracker.ts'
import { ManualClock } from '../../../../../src/util/clock.ts'

test.for([
  ['keeps the first send time if the earlier write may have taken effect', true, 0],
  ['counts from its own send if the earlier write had no effect', false, 500],
] as const)('a retry %s', ([, mayHaveWritten, expectedMs]) => {
  const [clock, delivery] = [new ManualClock(), newDelivery()]
  const send = (): StatementTracker => {
    const statement = new StatementTracker([{ tracker: new SendTracker(delivery, clock) }], 'both')
    statement.recordSend()
    return statement
  }
  clock.block(100)
  const startMs = clock.now()
  const first = send()
  if (!mayHaveWritten) first.recordNoWrite()
  clock.block(500)
  send()
  expect(delivery).toMatchObject({ firstSentAtMs: startMs + expectedMs, lastSentAtMs: startMs + 500 })
})

test('a retry that joins a transaction counts from its clock read, if that was before the first send', () => {
  const delivery = { ...newDelivery(), sends: 1, firstSentAtMs: 500 }
  new SendTracker(delivery, new ManualClock()).recordClockRead(200)
  expect(delivery.firstSentAtMs).toBe(200)
})

test.for([
  ['a batch of renewals counts from the earliest', 2, 200],
  ['a single renewal counts from the last', 1, 700],
] as const)('%s of its clock reads', ([, holdCount, expectedMs]) => {
  const delivery = newDelivery()
  const tracker = new SendTracker(delivery, new ManualClock(), holdCount)
  for (const sentAtMs of [500, 200, 700]) tracker.recordClockRead(sentAtMs)
  expect(delivery.firstSentAtMs).toBe(expectedMs)
})

test.for([
  ['a write is dropped, because nobody would undo it', 'write', true],
  ['a read is still sent', 'read', false],
] as const)('if one of its callers gives up, %s', ([, role, wasDropped]) => {
  const deliveries = [newDelivery(), { ...newDelivery(), abandoned: true }]
  const requests = deliveries.map((delivery) => ({ tracker: new SendTracker(delivery, new ManualClock()) }))
  expect(new StatementTracker(requests, role).wasDropped).toBe(wasDropped)
  expect(new StatementTracker(requests.slice(1), role).wasDropped).toBe(true)
})

test('an operation counts as sent for as long as one of its writes may have been applied', () => {
  const delivery = newDelivery()
  const tracker = new SendTracker(delivery, new ManualClock())
  const send = (role: StatementRole): StatementTracker => {
    const statement = new StatementTracker([{ tracker }], role)
    statement.recordSend()
    return statement
  }
  const read = send('read')
  expect([tracker.hasWritten, delivery.sends]).toEqual([false, 0])
  const [first, second] = [send('write'), send('write')]
  for (const statement of [read, first, first]) statement.recordNoWrite()
  expect([tracker.hasWritten, delivery.sends]).toEqual([true, 1])
  second.recordNoWrite()
  expect([tracker.hasWritten, delivery.sends]).toEqual([false, 0])
  second.recordSend()
  delivery.abandoned = true
  expect([second.wasDropped, delivery.sends]).toEqual([false, 1])
})
