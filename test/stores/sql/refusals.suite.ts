/** Tests the logins of an instance on a real database. */
import { expect, test } from 'vitest'
import { connect, createHoldfast, ManualClock } from '../../../src/index.ts'
import { expectToOutlast, PATIENT } from '../../contract/refusals.ts'
import { PASSWORD, USER } from '../../support/databases/access.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import type { RunQuery } from '../../support/databases/server.suite.ts'
import { freePort } from '../../support/ports.ts'
import { startProxy } from '../../support/proxy.ts'

/** The statements for the user `rotated`. */
interface UserStatements {
  readonly create: readonly string[]
  readonly setPassword: (password: string) => string
  readonly reason: RegExp
}

/** Declares the tests on a server. */
export function refusalsSuite(server: () => DatabaseServer, query: RunQuery, user: UserStatements): void {
  const urlThrough = (port: number): string => server().url.replace(`:${server().port}`, `:${port}`)

  test('a login that is refused after connect() is an outage', async () => {
    const setPassword = (password: string) => query(server().url, user.setPassword(password))
    for (const statement of user.create) await query(server().url, statement)
    await setPassword(PASSWORD)
    using proxy = await startProxy({ port: server().port, opaque: true })
    await using holdfast = await connect(urlThrough(proxy.port).replace(`//${USER}`, '//rotated'), PATIENT)
    await expectToOutlast(holdfast, 'refused', {
      begin: () => setPassword('another').then(() => proxy.cutAll()),
      end: () => setPassword(PASSWORD),
      reason: user.reason,
    })
  })

  test('connect() gives up after unavailableAfter on real time, whatever commandTimeout and the clock are', async () => {
    const options = { commandTimeout: 50, unavailableAfter: 300, clock: new ManualClock() }
    await expect(connect(urlThrough(await freePort()), options)).rejects.toThrow('database within 300 ms')
  })

  test('connect() waits for a login that takes longer than commandTimeout', async () => {
    using proxy = await startProxy({ port: server().port, opaque: true })
    proxy.delayRequests(3_000, (request) => request === proxy.requests[0])
    await using _ = await connect(urlThrough(proxy.port), { commandTimeout: 2_500, unavailableAfter: 20_000 })
    expect(proxy.accepted).toBe(1)
  })

  test('connect() retries a failed login although the clock does not advance', async () => {
    using proxy = await startProxy({ port: server().port, opaque: true })
    proxy.blackHole()
    const connecting = connect(urlThrough(proxy.port), { commandTimeout: 20_000, clock: new ManualClock() })
    await expect.poll(() => proxy.accepted, { timeout: 20_000 }).toBe(1)
    await proxy.pass()
    proxy.cutAll()
    await using _ = await connecting
    expect(proxy.accepted).toBe(2)
  })

  test.for(Object.entries({ connect, createHoldfast }))(
    'the first call after %s(address) runs on the connection of its first login',
    async ([, open]) => {
      using proxy = await startProxy({ port: server().port, opaque: true })
      // A larger pool also opens a connection for the presence record, which the call does not wait for.
      await using holdfast = await open(urlThrough(proxy.port), { commandTimeout: 20_000, connections: 1 })
      expect(await holdfast.lock('first').using(() => proxy.accepted)).toBe(1)
    },
  )
}
