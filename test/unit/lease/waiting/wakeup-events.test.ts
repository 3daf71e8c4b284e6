import { expect, test } from 'vitest'
import type { WakeNotification } from '../../../../src/engine/engine.ts'
import { collectEvents } from '../../../contract/events.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../../support/intercepting-engine.ts'

test('a resubscription that ends a backoff is published as a wake-up', async () => {
  const fixture = runtimeFixture()
  const { clock, engine } = fixture
  let notify: (notification: WakeNotification) => void = () => undefined
  engine.subscribe = (_, listener) => {
    notify = listener
    return { live: Promise.resolve(true), close: () => undefined }
  }
  await lockInOtherProcess(fixture).acquire()
  trackPromise(fixture.lock().acquire())
  await clock.advance(0)
  engine.interceptor = () => unavailable('not-applied')
  notify('one')
  await clock.advance(0)
  const wakeups = collectEvents('holdfast:wakeup', 'x')
  notify('resync')
  await clock.advance(0)
  expect(wakeups.map(({ cause }) => cause)).toEqual(['resync'])
})
