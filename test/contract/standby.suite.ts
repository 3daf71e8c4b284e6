/** Tests a waiting leader candidate whose connection is down for longer than `unavailableAfter`. */
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../src/index.ts'
import { eventually } from '../support/eventually.ts'
import { startProxy } from '../support/proxy.ts'
import { TrackedPromise } from './concurrency.ts'

interface Server {
  readonly port: number
  readonly url: string
}

/** Declares the standby tests on a server. */
export function standbySuite(server: () => Server): void {
  /** Connects through a proxy that can cut the connection. */
  async function connectThroughProxy() {
    const proxy = await startProxy({ port: server().port, opaque: true })
    const url = server().url.replace(`:${String(server().port)}`, `:${String(proxy.port)}`)
    const holdfast = await connect(url, { unavailableAfter: 100, commandTimeout: 1_500 })
    onTestFinished(async () => {
      await proxy.pass()
      await holdfast.close({ drain: 0 })
      proxy[Symbol.dispose]()
    })
    return { holdfast, proxy }
  }

  test('leader.run() keeps waiting through an outage, unless `waitTime` or `signal` ends the wait', async () => {
    await using direct = await connect(server().url)
    const term = await direct.leader('standby').campaign()
    const [early, late] = await Promise.all([connectThroughProxy(), connectThroughProxy()])
    const waiting = new TrackedPromise(early.holdfast.leader('standby').run(({ token }) => token))
    await eventually(() => early.holdfast.stats().queues > 0, 'the standby waits')
    for (const { proxy } of [early, late]) proxy.close()
    await term.resign()

    // For these calls, only `connect` has reached the store so far.
    const stop = new AbortController()
    const leader = late.holdfast.leader('standby')
    const limited = leader.run({ waitTime: 200 }, () => 0)
    await expect(limited).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
    const started = new TrackedPromise(leader.run(({ token }) => token))
    const aborted = new TrackedPromise(leader.run({ signal: stop.signal }, () => 0))
    // A later `campaign()` rejects, which shows that the outage has exceeded `unavailableAfter`.
    for (const { holdfast } of [early, late])
      await expect(holdfast.leader('standby').campaign()).rejects.toMatchObject({
        code: 'HOLDFAST_UNAVAILABLE',
      })
    expect([waiting.state, started.state, aborted.state]).toEqual(['pending', 'pending', 'pending'])
    stop.abort(new Error('stopped'))
    await expect(aborted.promise).rejects.toThrow('stopped')

    await Promise.all([early.proxy.pass(), late.proxy.pass()])
    for (const token of await Promise.all([waiting.promise, started.promise]))
      expect(token).toBeGreaterThan(term.token)
  })
}
