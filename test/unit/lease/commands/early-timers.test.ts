/** A timer that fires just before `waitTime` ends must not turn a busy lock into an outage. */
import { expect, test } from 'vitest'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { EarlyTimerClock } from '../../../support/early-timer-clock.ts'

interface Acquirable {
  acquire(): Promise<unknown>
  tryAcquire(options: { waitTime: number; pollInterval: number }): Promise<unknown>
}

const OBJECTS: Record<string, (holdfast: Holdfast) => Acquirable> = {
  lock: (holdfast) => holdfast.lock('a'),
  mutex: (holdfast) => holdfast.mutex('a'),
  'fair lock': (holdfast) => holdfast.fairLock('a'),
  'spin lock': (holdfast) => holdfast.spinLock('a'),
  'write lock': (holdfast) => holdfast.readWriteLock('a').write,
  'multi-lock': (holdfast) => holdfast.multiLock([holdfast.mutex('a'), holdfast.mutex('b')]),
  'red lock': (holdfast) => holdfast.redLock('a', [holdfast]),
  semaphore: (holdfast) => holdfast.semaphore('a', { permits: 1 }),
  'permit semaphore': (holdfast) => holdfast.permitSemaphore('a', { permits: 1 }),
}

test.each(Object.entries(OBJECTS))('a %s is busy if `waitTime` ends during an attempt', async (_, make) => {
  const clock = new EarlyTimerClock()
  const url = `memory:${crypto.randomUUID()}`
  const [holder, waiter] = [await connect(url, { clock }), await connect(url, { clock })]
  await make(holder).acquire()
  const result = make(waiter)
    .tryAcquire({ waitTime: 400, pollInterval: 50 })
    .catch((error: unknown) => error)
  await clock.advance(1)
  // A pending command with a later deadline makes the next attempt use a timer of its own.
  engineOf(waiter).execute = () => new Promise(() => undefined)
  waiter
    .lock('other')
    .isLocked()
    .catch(() => undefined)
  await clock.advance(1_000)
  expect(await result).toBeNull()
})
