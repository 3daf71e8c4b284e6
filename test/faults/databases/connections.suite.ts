/**
 * Connections that are cut, silent, busy or closed. A lease must survive, or its holder must learn of the
 * loss in time.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { eventually, eventuallySlow } from '../../support/eventually.ts'
import { openFixtureForEachTest } from './each-test.ts'
import type { DatabaseProfile, DatabaseFixture } from './fixture.ts'

/** Declares the connection tests for one database. On PostgreSQL they are simulated. */
export function connectionFaults(profile: DatabaseProfile): void {
  let fixture: DatabaseFixture
  openFixtureForEachTest(profile, (opened) => (fixture = opened))

  /** Resolves once the row's expiry has moved forward. */
  const untilRenewed = async (name: string) => {
    const before = await fixture.row(name)
    const isLater = async () => ((await fixture.row(name))?.untilMs ?? 0) > (before?.untilMs ?? 0)
    await eventuallySlow(isLater, 'the lease is renewed')
  }

  describe(`on ${profile.name}`, () => {
    test('S1: a holder with a half-open connection loses its lease before the next owner acquires', async () => {
      await (await fixture.holdfast().lock('S1').acquire()).release()
      const { cable, url } = await fixture.cable()
      const answer = cable.holdReply(/UPDATE|INSERT INTO/)
      const acquiring = fixture.holdfast({ lockWatchdogTimeout: 3_000 }, url).lock('S1').acquire()
      await answer.reached
      // The lease must be timed from the request, not from this delayed reply.
      await sleep(1_000)
      answer.release()
      const lease = await acquiring
      cable.sever()
      const next = await fixture.holdfast().lock('S1').acquire()
      expect(lease.held).toBe(false)
      await eventually(() => lease.signal.aborted, 'the lease signal aborts')
      await next.release()
    })

    test('S2: a lease is renewed on a new connection when its connection goes silent', async () => {
      const { cable, url } = await fixture.cable()
      const holder = fixture.holdfast(
        { lockWatchdogTimeout: 6_000, commandTimeout: 1_000, connections: 1 },
        url,
      )
      const lease = await holder.lock('S2').acquire()
      cable.mute()
      await untilRenewed('S2')
      expect(lease.held).toBe(true)
    })

    test('S3: a lease is renewed while the application uses every connection in its pool', async () => {
      const userPool = fixture.openPool(fixture.server.url, profile.poolSize(2))
      const lease = await fixture
        .holdfastOn(userPool.pool, { lockWatchdogTimeout: 6_000 })
        .lock('S3')
        .acquire()
      const checkedOut = await Promise.all([userPool.checkOut(), userPool.checkOut()])
      await untilRenewed('S3')
      expect(lease.held).toBe(true)
      for (const connection of checkedOut) connection.release()
      await lease.release()
    })

    test('S4: an unanswered statement does not block the next one', async () => {
      const { cable, url } = await fixture.cable()
      const holdfast = fixture.holdfast({ connections: 1, commandTimeout: 1_000 }, url)
      await holdfast.lock('S4').isLocked()
      cable.mute()
      const silent = holdfast.lock('S4').isLocked()
      silent.catch(() => undefined)
      expect(await holdfast.lock('S4 next').acquire()).toBeDefined()
    })

    test('S5: connections closed by the server cause no uncaught error and do not fail the next call, on real time', async () => {
      const errors: unknown[] = []
      const onError = (error: unknown) => errors.push(error)
      process.on('uncaughtException', onError)
      const { cable, url } = await fixture.cable()
      const holdfast = fixture.holdfast({}, url)
      // The check of a lease would reconnect at once, and the release would not meet an empty pool.
      const semaphore = holdfast.semaphore('S5', { permits: 1 })
      const grant = await semaphore.acquire()
      await profile.terminateOthers(await fixture.connection())
      await eventually(() => cable.openConnections === 0, 'the connections are closed')
      expect(await grant.release()).toBe('released')
      expect(await semaphore.tryAcquire()).not.toBeNull()
      process.off('uncaughtException', onError)
      expect(errors).toEqual([])
    })
  })
}
