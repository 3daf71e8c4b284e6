/** Many processes keep a semaphore on PostgreSQL full, and one without permits visits it. All times are simulated. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect, test, vi } from 'vitest'
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import type { Version } from '../search/scenario.ts'
import { NAME, withFleet, type Member } from './fleet.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const PERMITS = 20
/** The crowd is noticed after a second. */
const [LEAD_MS, END_MS] = [1_500, 3_500]

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

function measure(processCount: number, version?: Version) {
  return withFleet(servers, { store: 'postgres', kind: 'permitSemaphore' }, async (fleet) => {
    const [visitor, ...busy] = (await fleet.addMany('process', processCount + 1, version)) as [
      Member,
      ...Member[],
    ]
    const startMs = fleet.simulation.nowMs
    const elapsedMs = () => fleet.simulation.nowMs - startMs
    const grants: { member: Member; waitedMs: number }[] = []
    const keepCalling = (member: Member, holdMs: () => number, pauseMs: number) =>
      member.process.run(async () => {
        while (elapsedMs() < END_MS) {
          const calledAtMs = elapsedMs()
          await member.holdfast
            .permitSemaphore(NAME, { permits: PERMITS })
            .using({ waitTime: 60_000 }, async () => {
              if (elapsedMs() > LEAD_MS) grants.push({ member, waitedMs: elapsedMs() - calledAtMs })
              await sleep(holdMs())
            })
          await sleep(pauseMs)
        }
      })
    const callersEach = Math.ceil((4 * PERMITS) / processCount)
    const calls = [
      ...busy.flatMap((member) =>
        Array.from({ length: callersEach }, () => keepCalling(member, () => 100 + 200 * Math.random(), 0)),
      ),
      keepCalling(visitor, () => 1, 10),
    ]
    await sleep(LEAD_MS)
    fleet.commands.length = 0
    await sleep(END_MS - LEAD_MS)
    const [statementCount, counted] = [fleet.commands.length, [...grants]]
    await Promise.all(calls)
    const { visits = [], others = [] } = Object.groupBy(counted, ({ member }) =>
      member === visitor ? 'visits' : 'others',
    )
    return { statements: statementCount / counted.length, grants: others.length, visits: visits.length }
  })
}

test('a crowd sends far fewer statements than on the latest release, and serves a visitor as often', async () => {
  const [now, before] = [await measure(10), await measure(10, LATEST_RELEASE)]
  expect(now.statements).toBeLessThan(0.6 * before.statements)
  expect(now.grants).toBeGreaterThan(0.95 * before.grants)
  expect(now.visits).toBeGreaterThan(0.8 * before.visits)
})

test('two processes are no crowd, and leave a visitor its share', async () => {
  const [now, before] = [await measure(2), await measure(2, LATEST_RELEASE)]
  expect(now.visits).toBeGreaterThan(0.8 * before.visits)
})

test('workers that acquire without awaiting their release leave a visitor its turn', () =>
  withFleet(servers, { store: 'postgres', kind: 'permitSemaphore' }, async (fleet) => {
    const [visitor, busy] = (await fleet.addMany('process', 2)) as [Member, Member]
    const open = ({ holdfast }: Member) => holdfast.permitSemaphore(NAME, { permits: 2 })
    const endMs = fleet.simulation.nowMs + 5_000
    const work = async () => {
      while (fleet.simulation.nowMs < endMs) {
        const lease = await open(busy).acquire()
        await sleep(100)
        void lease.release()
      }
    }
    const workers = busy.process.run(() => Promise.all([work(), work()]))
    await sleep(500)
    for (let i = 0; i < 2; i++)
      await visitor.process.run(() => open(visitor).using({ waitTime: 2_000 }, () => sleep(1)))
    expect(fleet.simulation.nowMs).toBeLessThan(endMs)
    await workers
  }))
