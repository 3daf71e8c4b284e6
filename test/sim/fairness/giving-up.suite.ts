/** The part of the waitlist's suite in which a caller gives up, while another of its process still waits. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Fleet, Member } from './fleet.js'

export function givingUpSuite(
  scenario: (title: string, body: (fleet: Fleet) => Promise<void>) => void,
): void {
  for (const [how, latencyMs] of [
    ['loses every race', 10],
    ['gets its replies too late', 200],
  ] as const)
    scenario(`serves a waiter behind a process with short waits that ${how}`, async (fleet) => {
      const [outsider, distant, waiter] = (await fleet.addMany('w', 3)) as [Member, Member, Member]
      distant.process.link.latencyMs = latencyMs
      const calls: Promise<unknown>[] = [fleet.compete([outsider], 5_000, 100, { waitTime: 100 })]
      calls.push(sleep(1_000).then(() => waiter.call(20, { waitTime: 60_000 })))
      await sleep(100)
      for (let i = 0; i < 16; i++) {
        calls.push(distant.call(20, { waitTime: 700 }))
        await sleep(300)
      }
      await Promise.all(calls)
      expect(fleet.grants.find(({ name }) => name === waiter.name)?.waitedMs).toBeLessThan(2_500)
    })

  scenario('passes the place of a caller that gives up to the next of its process', async (fleet) => {
    const { release } = await fleet.hold()
    const [first, second] = (await fleet.addMany('w', 2)) as [Member, Member]
    const calls = [
      ...(await fleet.lineUp([first], { waitTime: 2_000 })),
      ...(await fleet.lineUp([second, first])),
    ]
    await sleep(2_500)
    await release()
    await Promise.all(calls)
    expect(fleet.order).toBe('w1 w2')
  })
}
