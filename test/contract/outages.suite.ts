import { describe, expect, onTestFinished, test } from 'vitest'
import { collectEvents } from './events.js'
import { expectAllToReject, Gate } from './concurrency.js'
import { lockOf, type LockHarness } from './harness.js'

/** A server that does not answer, and a client that is gone: what callers are told. Only where there is a server. */
export function outages({ harness, kind, newLock }: LockHarness): void {
  /** Scripts wait until `resume`; plain reads go on. */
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
    test("a release tells 'unknown' after the command time-out, and is done in the background", async () => {
      if (harness.env.server === undefined) return
      const name = harness.uniqueName()
      const holdfast = await harness.env.holdfast({ commandTimeout: 100 })
      const lease = await lockOf(kind, holdfast, name).acquire()
      // An attempt that was not answered in time may have to be undone before.
      await harness.env.until(() => holdfast.stats().compensating === 0, 'nothing else is to be done')
      const diagnoses = collectEvents('holdfast:diagnosis', name)
      await pause()
      expect(await lease.release()).toBe('unknown')
      expect(lease.held).toBe(false)
      expect(diagnoses).toMatchObject([{ lock: name, kind: 'compensating' }])
      expect(holdfast.stats()).toMatchObject({ held: 0, compensating: 1 })
      await resume()
      await untilFree(name)
      await harness.env.until(() => holdfast.stats().compensating === 0, 'nothing is left to be done')
    })

    test("using gives the callback's value or error all the same", async () => {
      if (harness.env.server === undefined) return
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

    test('an acquire rejects with UnavailableError, and what may have been taken is given back', async () => {
      if (harness.env.server === undefined) return
      const name = harness.uniqueName()
      // Long enough for a busy machine to send them: what was not sent is known to have taken nothing.
      const mine = await newLock(name, { commandTimeout: 500, unavailableAfter: 600 })
      // Of what could not even be sent it is known that nothing was taken.
      await harness.env.until(
        () =>
          mine
            .isLocked()
            .then(() => true)
            .catch(() => false),
        'it is connected',
      )
      await pause()
      await expectAllToReject([mine.tryAcquire(), mine.acquire({ waitTime: 300 }), mine.acquire()], {
        name: 'UnavailableError',
        code: 'HOLDFAST_UNAVAILABLE',
        outcome: 'unknown',
        lock: name,
      })
      await resume()
      const other = await newLock(name)
      await harness.env.until(async () => (await other.tryAcquire()) !== null, 'it is given back')
    })

    test('a look rejects with UnavailableError', async () => {
      if (harness.env.server === undefined) return
      const mine = await newLock(harness.uniqueName(), { commandTimeout: 60 })
      await pause()
      const queries = [mine.isLocked(), mine.remainingTime(), mine.forceRelease()]
      await expectAllToReject(queries, { code: 'HOLDFAST_UNAVAILABLE' })
    })

    test('a lease ends by itself at its deadline; failed renewals are told before', async () => {
      if (harness.env.server === undefined) return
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

    test('extend rejects with UnavailableError, and the lease goes on until its deadline', async () => {
      if (harness.env.server === undefined) return
      const lease = await (
        await newLock(harness.uniqueName(), { commandTimeout: 60 })
      ).acquire({ leaseTime: 60_000 })
      await pause()
      await expect(lease.extend(90_000)).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
      expect(lease.held).toBe(true)
    })

    test('an abort ends the waiting at once', async () => {
      if (harness.env.server === undefined) return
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
        'it is given back',
      )
    })
  })

  test('when the client is gone, calls reject and a release does not', async () => {
    if (harness.env.server === undefined) return
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast({ commandTimeout: 100 })
    const mine = lockOf(kind, holdfast, name)
    const gate = new Gate()
    const work = mine.using(async () => {
      await gate.opened
      return 'the value'
    })
    await harness.env.until(() => holdfast.stats().held === 1, 'the work has begun')
    harness.server.destroyClient(holdfast)
    gate.open()
    expect(await work).toBe('the value')
    const unavailable = { code: 'HOLDFAST_UNAVAILABLE', outcome: 'not-applied' }
    await expectAllToReject([mine.acquire(), mine.tryAcquire(), mine.isLocked()], unavailable)
  })

  test('when the client is gone, closing does not wait for what only it could have done', async () => {
    if (harness.env.server === undefined) return
    const holdfast = await harness.env.holdfast({ commandTimeout: 600_000 })
    const lease = await lockOf(kind, holdfast, harness.uniqueName()).acquire()
    harness.server.destroyClient(holdfast)
    await holdfast.close({ drain: 0 })
    expect(lease.held).toBe(false)
    await harness.env.until(() => holdfast.stats().compensating === 0, 'nothing is tried any more')
  })
}
