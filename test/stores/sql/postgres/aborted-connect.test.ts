import dns from 'node:dns'
import net from 'node:net'
import postgres from 'postgres'
import { afterEach, expect, test, vi } from 'vitest'
import { postgresDriverOf } from '../../../../src/stores/sql/clients/postgres-js.ts'
import { eventually } from '../../../support/eventually.ts'

afterEach(() => vi.restoreAllMocks())

test.for(['store.test', 'store.test,standby.test'])(
  'an aborted attempt of postgres.js to reach %s leaves no socket that keeps the process alive',
  async (hosts) => {
    // A lookup that never ends keeps the socket connecting, as an address that drops packets does.
    const lookup = vi.spyOn(dns, 'lookup').mockImplementation(() => undefined)
    const connect = vi.spyOn(net, 'connect')
    const client = postgres(`postgres://${hosts}/locks`, { connect_timeout: 3_600 })
    const attempt = new AbortController()
    const connecting = postgresDriverOf({ ...client })?.connect(3_600_000, attempt.signal)
    await eventually(() => lookup.mock.calls.length > 0, 'the socket is connecting')
    expect(connect.mock.results).toMatchObject([{ value: { destroyed: false } }])
    attempt.abort()
    await expect(connecting).rejects.toThrow('no longer needed')
    expect(connect.mock.results).toMatchObject([{ value: { destroyed: true } }])
  },
)
