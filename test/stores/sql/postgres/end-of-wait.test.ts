/** If `waitTime` ends during an attempt, only the time for which the server has not answered can make it an outage. */
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { isAcquire } from '../../../../src/engine/grants.ts'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { simulatePostgres } from '../../../contract/servers.ts'
import { currentSimulation } from '../../../sim/core/simulation.ts'

const WAIT = { waitTime: 5_000, pollInterval: 50 }
const UNAVAILABLE = { code: 'HOLDFAST_UNAVAILABLE' }

interface Acquirable {
  acquire(options: { leaseTime: number }): Promise<{ release(): Promise<unknown> }>
  tryAcquire(options: typeof WAIT): Promise<unknown>
}
type Make = (holdfast: Holdfast, name: string) => Acquirable

const fair: Make = (holdfast, name) => holdfast.fairLock(name)
const write: Make = (holdfast, name) => holdfast.readWriteLock(name).write
const OBJECTS: Record<string, Make> = {
  lock: (holdfast, name) => holdfast.lock(name),
  'fair lock': fair,
  'write lock': write,
  'multi-lock': (holdfast, name) => holdfast.multiLock([holdfast.lock(name), holdfast.lock(`${name} 2`)]),
  'permit semaphore': (holdfast, name) => holdfast.permitSemaphore(name, { permits: 1 }),
}
const server = simulatePostgres()
let nameCount = 0

/** Lets another process wait for a busy object. */
async function startWaiter(make: Make, leaseTime = 60_000) {
  const name = `end-of-wait:${(nameCount += 1)}`
  const other = currentSimulation().spawn('waiter')
  const holder = await connect(server().url)
  onTestFinished(() => holder.close({ drain: 0 }))
  const lease = await make(holder, name).acquire({ leaseTime })
  const waiter = await other.run(() => connect(server().url))
  onTestFinished(() => other.kill())
  const endsAtMs = performance.now() + WAIT.waitTime
  const result = other.run(() => make(waiter, name).tryAcquire(WAIT)).catch((error: unknown) => error)
  const leftMs = () => endsAtMs - performance.now()
  const untilLeft = (ms: number) => sleep(leftMs() - ms)
  /** Calls `action` as soon as the next attempt has begun, which is before its statement is sent. */
  const onAttempt = (action: () => void) => {
    const engine = engineOf(waiter)
    const execute = engine.execute.bind(engine)
    const spy = vi.spyOn(engine, 'execute').mockImplementation((operation, delivery) => {
      if (isAcquire(operation)) {
        spy.mockRestore()
        queueMicrotask(action)
      }
      return execute(operation, delivery)
    })
  }
  return { link: other.link, lease, result, leftMs, untilLeft, onAttempt }
}

describe.each(Object.entries(OBJECTS))('a %s', (_, make) => {
  test('is busy if the process stalls before it sends its last attempt', async () => {
    const { link, lease, result, leftMs, untilLeft, onAttempt } = await startWaiter(make)
    await untilLeft(1_000)
    onAttempt(() => {
      link.replyDelayMs = 300
      currentSimulation().block(leftMs() - 50)
    })
    await lease.release()
    expect(await result).toBeNull()
  })

  test('is busy if the process stalls after the end of the wait', async () => {
    const { link, lease, result, untilLeft, onAttempt } = await startWaiter(make)
    await untilLeft(400)
    onAttempt(() => (link.replyDelayMs = 2_000))
    await lease.release()
    await untilLeft(10)
    currentSimulation().block(1_000)
    expect(await result).toBeNull()
  })

  test('is unavailable if the server has not answered for over 500 ms', async () => {
    const { link, lease, result, untilLeft, onAttempt } = await startWaiter(make)
    await untilLeft(650)
    onAttempt(() => (link.replyDelayMs = 2_000))
    await lease.release()
    expect(await result).toMatchObject(UNAVAILABLE)
  })
})

test('a lock is busy if the server has answered a step of the last attempt', async () => {
  // Leaving the queue of a fair lock takes a read and a write.
  const { link, lease, result, untilLeft, onAttempt } = await startWaiter(fair)
  await untilLeft(700)
  onAttempt(() => (link.replyDelayMs = 400))
  await lease.release()
  expect(await result).toBeNull()
})

test('answered retries on a locked row do not hide that row', async () => {
  const { result, untilLeft } = await startWaiter(write, 4_200)
  const client = new pg.Client(server().url)
  await client.connect()
  await untilLeft(3_000)
  await client.query('BEGIN; SELECT 1 FROM holdfast_locks FOR UPDATE')
  expect(String(await result)).toMatch(/^UnavailableError: .*keeps the row/)
  await client.end()
})
