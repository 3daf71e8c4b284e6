/** How the watchdog groups renewals, and what it does when the engine defers one. */
import { expect, it } from 'vitest'
import { runtimeFixture, unavailable, type InterceptingEngine } from '../../../support/intercepting-engine.ts'
import { interceptOnce, replyWith, requestsOf } from '../../../support/interceptors.ts'

const PERIOD_MS = 10_000

const renewedNames = (engine: InterceptingEngine): string[][] =>
  requestsOf(engine, 'lock.renew').map(({ holds }) => holds.map(({ name }) => name).sort())

it('the watchdog immediately renews each lock separately when the server defers a batch renewal, and batches them again next time', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const leases = [await lock('x').acquire(), await lock('y').acquire()]
  interceptOnce(engine, 'lock.renew', replyWith({ results: ['deferred', 'deferred'] }))
  await clock.advance(PERIOD_MS)
  expect(renewedNames(engine).slice(1).sort()).toEqual([['x'], ['y']])
  // The lease time of 30 s, less the drift allowance.
  expect(leases.map(({ remaining }) => remaining)).toEqual([29_698, 29_698])
  await clock.advance(PERIOD_MS)
  expect(renewedNames(engine).slice(3)).toEqual([['x', 'y']])
})

it('the watchdog renews locks in different hash slots with one command per slot, even if they were acquired in alternating order', async () => {
  const { clock, engine, lock } = runtimeFixture()
  Object.assign(engine, { batchKey: (name: string) => name.charAt(0) })
  for (const name of ['a1', 'b1', 'a2', 'b2']) {
    await lock(name).acquire()
    await clock.advance(1)
  }
  await clock.advance(PERIOD_MS)
  expect(renewedNames(engine)).toEqual([
    ['a1', 'a2'],
    ['b1', 'b2'],
  ])
})

it.for([
  ['together on a single server', '', [['x', 'y']]],
  ['one by one in a cluster', '42', [['x'], ['y']]],
] as const)('the watchdog retries the locks of a failed renewal %s', async ([, slot, retries]) => {
  const { clock, engine, lock } = runtimeFixture()
  Object.assign(engine, { batchKey: () => slot })
  for (const name of ['x', 'y']) await lock(name).acquire()
  interceptOnce(engine, 'lock.renew', () => unavailable('not-applied'))
  await clock.advance(PERIOD_MS * 1.5)
  expect(renewedNames(engine).slice(1).sort()).toEqual(retries)
})
