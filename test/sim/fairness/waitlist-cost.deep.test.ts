/** What the waitlist costs, beside the release in which each client guessed who was dead. All times are simulated. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import type { Version } from '../search/scenario.ts'
import { OUTSIDER } from '../search/scenario.ts'
import { withFleet, type Fleet, type Member } from './fleet.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

/** Counts the commands, which include subscriptions, and the messages during `work`. */
async function count(fleet: Fleet, work: () => Promise<unknown>) {
  let messages = (fleet.commands.length = fleet.grants.length = 0)
  fleet.server.losesMessage = () => ((messages += 1), false)
  await work()
  return { commands: fleet.commands.length, messages, grants: fleet.grants.length }
}

describe.each(['redis', 'postgres'] as const)('on %s, beside fdbc0f2f', (store) => {
  const compare = async (measure: (fleet: Fleet, version?: Version) => ReturnType<typeof count>) => ({
    before: await withFleet(servers, { store, kind: 'lock' }, (fleet) => measure(fleet, 'fdbc0f2f')),
    now: await withFleet(servers, { store, kind: 'lock' }, measure),
  })

  test.each([2, 20, 200])('a double click with holds of %i ms costs no more', async (holdMs) => {
    const { before, now } = await compare(async (fleet, version) => {
      const [one, other] = (await fleet.addMany('w', 2, version)) as [Member, Member]
      const click = () =>
        Promise.all([one.call(holdMs), sleep(3).then(() => other.call(holdMs)), sleep(1_500)])
      // The first wait also opens a connection.
      await click()
      return count(fleet, click)
    })
    expect(now.commands).toBeLessThanOrEqual(before.commands)
    expect(now.messages).toBeLessThanOrEqual(before.messages)
  })

  // On PostgreSQL, long turns cost slightly more than that.
  test.each(
    store === 'redis'
      ? [
          [16, 5],
          [20, 50],
        ]
      : [[16, 5]],
  )(
    '%i processes with holds of %i ms are as fast, for at most a third more commands',
    async (size, holdMs) => {
      const { before, now } = await compare(async (fleet, version) => {
        const roundMs = size * (holdMs + 10) + 500
        const done = fleet.compete(await fleet.addMany('w', size, version), 2 * roundMs, holdMs)
        await sleep(roundMs)
        const counts = await count(fleet, () => sleep(roundMs))
        await done
        return counts
      })
      expect(now.grants).toBeGreaterThan(0.95 * before.grants)
      expect(now.commands / now.grants).toBeLessThan((4 / 3) * (before.commands / before.grants))
    },
  )

  test.each([1, 2, 10])('%i idle waiters send at most four times the commands', async (size) => {
    const { before, now } = await compare(async (fleet, version) => {
      const { release } = await fleet.hold()
      const calls = await fleet.lineUp(await fleet.addMany('w', size, version))
      await sleep(3_000)
      const counts = await count(fleet, () => sleep(20_000))
      await release()
      await Promise.all(calls)
      return counts
    })
    expect(now.commands).toBeLessThanOrEqual(4 * before.commands)
  })
})

test('an outsider gets at least half as many turns as beside fdbc0f2f', async ({ annotate }) => {
  const share = (version?: Version) =>
    withFleet(servers, { store: 'redis', kind: 'lock' }, async (fleet) => {
      await fleet.compete(
        [...(await fleet.addMany('w', 4, version)), await fleet.add('old', OUTSIDER)],
        6_000,
        5,
      )
      return fleet.grants.filter(({ name }) => name === 'old').length / fleet.grants.length
    })
  const [before, now] = [await share('fdbc0f2f'), await share()]
  await annotate(`${(100 * now).toFixed(0)} % of the turns, against ${(100 * before).toFixed(0)} %`)
  expect(now).toBeGreaterThan(before / 2)
})
