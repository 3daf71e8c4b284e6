import { describe, expect, onTestFinished, test } from 'vitest'
import { collectEvents } from './events.ts'
import { expectAllToReject, Gate } from './concurrency.ts'
import { lockOf, type LockHarness } from './harness.ts'

/** Tests an unresponsive server. Only on Redis. */
export function outages({ harness, kind, newLock }: LockHarness): void {
  if (!harness.redis || !harness.timedTests) return
  /** Blocks scripts and writes until `resume`. Plain reads still work. */
  const pause = async () => {
    onTestFinished(() => resume())
    await harness.server.onAllPrimaries('CLIENT', 'PAUSE', 20_000, 'WRITE')
  }
  const resume = async () => {
    await harness.server.onAllPrimaries('CLIENT', 'UNPAUSE')
  }
  const untilFree = (name: string) =>
    harness.env.until(async () => (await harness.env.read(name)) === undefined, `${name} is free`)

  describe('when the server does not answer', () => {
    test("release() returns 'unknown' after commandTimeout and completes in the background", async () => {
      const name = harness.uniqueName()
      const holdfast = await harness.env.holdfast({ commandTimeout: 100 })
      const lease = await lockOf(kind, holdfast, name).acquire()
      // An attempt that timed out earlier may still need to be undone.
      await harness.untilCleanedUp()
      const diagnoses = collectEvents('holdfast:diagnosis', name)
      await pause()
      expect(await lease.release()).toBe('unknown')
      expect(lease.held).toBe(false)
      expect(diagnoses).toMatchObject([{ lock: name, kind: 'compensating' }])
      expect(holdfast.stats()).toMatchObject({ held: 0, compensating: 1 })
      await resume()
      await untilFree(name)
      await harness.untilCleanedUp()
    })

    test("using() still returns the callback's value or error", async () => {
      const name = harness.uniqueName()
      const mine = await newLock(name, { commandTimeout: 100 })
      const value = mine.using(async () => {
        await pause()
        return 'the value'
      })
      expect(await value).toBe('the value')
      await resume()
      await untilFree(name)
      const failing = mine.using(async () => {
        await pause()
        throw new Error('the work failed')
      })
      await expect(failing).rejects.toThrow('the work failed')
      await resume()
      await untilFree(name)
    })

    test('acquire() rejects with UnavailableError, and a late grant is released', async () => {
      const name = harness.uniqueName()
      // The timeouts let even a busy machine send the attempts. An unsent attempt would not have an unknown
      // outcome.
      const mine = await newLock(name, { commandTimeout: 500, unavailableAfter: 600 })
      // Before its first grant, an instance connects and asks about replicas, and sends no attempt until that is done.
      await mine.using(() => undefined)
      await pause()
      await expectAllToReject([mine.tryAcquire(), mine.acquire({ waitTime: 300 }), mine.acquire()], {
        name: 'UnavailableError',
        code: 'HOLDFAST_UNAVAILABLE',
        outcome: 'unknown',
        lock: name,
      })
      await resume()
      const other = await newLock(name)
      await harness.env.until(async () => (await other.tryAcquire()) !== null, 'the lock is released')
    })

    test('isLocked(), remainingTime() and forceRelease() reject with UnavailableError', async () => {
      const mine = await newLock(harness.uniqueName(), { commandTimeout: 60 })
      await pause()
      const queries = [mine.isLocked(), mine.remainingTime(), mine.forceRelease()]
      await expectAllToReject(queries, { code: 'HOLDFAST_UNAVAILABLE' })
    })

    test('a lease publishes renew:failed and then expires at its deadline', async () => {
      const name = harness.uniqueName()
      const failed = collectEvents('holdfast:renew:failed', name)
      const lease = await (await newLock(name, { lockWatchdogTimeout: 1_500 })).acquire()
      const { signal } = lease
      await pause()
      await harness.env.until(() => signal.aborted, 'the signal aborts')
      expect(signal.reason).toMatchObject({ reason: 'expired' })
      expect(lease.held).toBe(false)
      expect(failed.length).toBeGreaterThan(0)
      expect(failed[0]).toMatchObject({ lock: name, owner: lease.owner })
      expect(failed[0]?.slack).toBeLessThan(1_500)
      expect(failed[0]?.error).toBeInstanceOf(Error)
    })

    test('extend() rejects with UnavailableError and the lease stays held', async () => {
      const lease = await (
        await newLock(harness.uniqueName(), { commandTimeout: 60 })
      ).acquire({ leaseTime: 60_000 })
      await pause()
      await expect(lease.extend(90_000)).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
      expect(lease.held).toBe(true)
    })

    test('an abort rejects pending calls without waiting for the server', async () => {
      const name = harness.uniqueName()
      const mine = await newLock(name)
      await pause()
      const controller = new AbortController()
      const attempts = [
        mine.acquire({ signal: controller.signal }),
        mine.acquire({ signal: controller.signal }),
        mine.tryAcquire({ signal: controller.signal }),
      ]
      const settled = Promise.allSettled(attempts)
      await harness.env.advance(30)
      controller.abort('gone')
      const gone = { status: 'rejected', reason: 'gone' }
      expect(await settled).toEqual([gone, gone, gone])
      await resume()
      await harness.env.until(
        async () => (await (await newLock(name)).tryAcquire()) !== null,
        'the lock is released',
      )
    })
  })
}

/** Tests a client that the application has destroyed. Only on Redis. */
export function destroyedClient({ harness, kind }: LockHarness): void {
  if (!harness.redis) return

  test('after the client is destroyed, new calls reject but a running using() call still returns its value', async () => {
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast({ commandTimeout: 100 })
    const mine = lockOf(kind, holdfast, name)
    const gate = new Gate()
    const work = mine.using(async () => {
      await gate.opened
      return 'the value'
    })
    await harness.env.until(() => holdfast.stats().held === 1, 'the callback has started')
    harness.server.destroyClient(holdfast)
    gate.open()
    expect(await work).toBe('the value')
    const unavailable = { code: 'HOLDFAST_UNAVAILABLE', outcome: 'not-applied' }
    await expectAllToReject([mine.acquire(), mine.tryAcquire(), mine.isLocked()], unavailable)
  })

  test('after the client is destroyed, close() does not wait for releases that cannot be sent', async () => {
    const holdfast = await harness.env.holdfast({ commandTimeout: 600_000 })
    const lease = await lockOf(kind, holdfast, harness.uniqueName()).acquire()
    harness.server.destroyClient(holdfast)
    await holdfast.close({ drain: 0 })
    expect(lease.held).toBe(false)
    await harness.env.until(() => holdfast.stats().compensating === 0, 'compensation has stopped')
  })
}
