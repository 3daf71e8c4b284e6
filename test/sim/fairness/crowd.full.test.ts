/** Many processes wait for the only permit of a semaphore on Redis. All times are simulated. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Redis } from 'ioredis'
import { afterAll, expect, test, vi } from 'vitest'
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import { NAME, withFleet, type Fleet, type FleetSpec, type Member } from './fleet.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const CHANNEL = `redisson_sc:{${NAME}}`
/** With this many, a rest soon lasts up to 50 ms, which is far longer than a round trip. */
const CROWD = 100
const MAX_REST_MS = 50
const RELEASE_INTERVAL_MS = 5
/** A notification, an attempt and its reply. */
const PROMPT_MS = 10
const PATIENT = { waitTime: 60_000 }

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

/**
 * Lets one process hold the permit, and adds a waiter with `rivals` idle subscribers. While `loseRaces` announces
 * releases, it seems to the waiter that a rival takes the permit each time.
 */
async function amongRivals(fleet: Fleet, rivals: number) {
  const { holder, release } = await fleet.hold()
  const redis = holder.redisClient as Redis
  await holder.process.run(() =>
    Promise.all(Array.from({ length: rivals }, () => redis.duplicate().subscribe(CHANNEL))),
  )
  const waiter = await fleet.add('waiter')
  let attempts = 0
  fleet.server.onCommand = (process, [command]) => {
    if (process === waiter.process && /^eval/i.test(String(command))) attempts += 1
  }
  /** Resolves to the waiter's attempts for each release. */
  const loseRaces = async (count: number): Promise<number> => {
    attempts = 0
    for (let i = 0; i < count; i++) {
      void holder.process.run(() => redis.publish(CHANNEL, '1'))
      await sleep(RELEASE_INTERVAL_MS)
    }
    return attempts / count
  }
  return { waiter, loseRaces, release, attempts: () => attempts }
}

async function startWaiting(waiter: Member, options: object = PATIENT): Promise<{ call: Promise<string> }> {
  const call = waiter.call(1, options)
  await sleep(50)
  return { call }
}

function scenario(
  title: string,
  body: (fleet: Fleet) => Promise<void>,
  kind: FleetSpec['kind'] = 'permitSemaphore',
): void {
  test(title, () => withFleet(servers, { store: 'redis', kind }, body))
}

for (const kind of ['permitSemaphore', 'semaphore'] as const)
  scenario(
    `in a crowd, a ${kind} answers several releases with one attempt, and misses none`,
    async (fleet) => {
      const { waiter, loseRaces, release } = await amongRivals(fleet, CROWD)
      const { call } = await startWaiting(waiter)
      expect(await loseRaces(100)).toBeLessThan(0.35)
      await release()
      expect(await call).toBe('served')
      expect(fleet.grants[0]?.freeMs).toBeLessThan(MAX_REST_MS + PROMPT_MS)
    },
    kind,
  )

scenario('in a crowd, a waiter stops asking when the releases stop', async (fleet) => {
  const { waiter, loseRaces, attempts } = await amongRivals(fleet, CROWD)
  await startWaiting(waiter)
  await loseRaces(40)
  await sleep(3 * MAX_REST_MS)
  const before = attempts()
  await sleep(400)
  expect(attempts()).toBe(before)
})

scenario('among four instances, a waiter answers every release', async (fleet) => {
  const { waiter, loseRaces } = await amongRivals(fleet, 3)
  await startWaiting(waiter)
  expect(await loseRaces(100)).toBeCloseTo(1, 1)
})

scenario('in a crowd, a waiter answers every release once it has the reservation', async (fleet) => {
  const { waiter, loseRaces } = await amongRivals(fleet, CROWD)
  await startWaiting(waiter)
  await loseRaces(200)
  expect(await loseRaces(40)).toBeGreaterThan(0.9)
})

scenario('in a crowd, a waiter answers every release while an impatient caller is queued', async (fleet) => {
  const { waiter, loseRaces } = await amongRivals(fleet, CROWD)
  await startWaiting(waiter)
  for (const options of [{ waitTime: 200 }, { signal: AbortSignal.timeout(900) }]) {
    await loseRaces(20)
    void waiter.call(1, options)
    expect(await loseRaces(20)).toBeGreaterThan(0.9)
    await sleep(110)
  }
})

scenario('a crowd of two versions shares the grants', async (fleet) => {
  const members = [...(await fleet.addMany('new', 4)), ...(await fleet.addMany('old', 4, LATEST_RELEASE))]
  expect(new Set(await fleet.compete(members, 2_000, 10))).toEqual(new Set(['served']))
  const share = fleet.grants.filter(({ name }) => name.startsWith('old')).length / fleet.grants.length
  expect(share).toBeGreaterThan(0.25)
  expect(share).toBeLessThan(0.75)
})
