/** The part of the waitlist's suite in which a caller gives up, while another of its process still waits. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Fleet, Member } from './fleet.ts'

/** Starts a call well before the next one. Returns the function that aborts it. */
async function lineUpAbortable(fleet: Fleet, member: Member): Promise<() => Promise<unknown>> {
  const controller = new AbortController()
  const calls = await fleet.lineUp([member], { signal: controller.signal })
  return async () => {
    member.process.run(() => controller.abort())
    await Promise.all(calls)
    await sleep(200)
  }
}

/** Returns a held lock and three processes, of which the first is so distant that it loses every race. */
async function contest(fleet: Fleet) {
  const { holder, release } = await fleet.hold()
  const members = (await fleet.addMany('w', 3)) as [Member, Member, Member]
  members[0].process.link.latencyMs = 10
  /** The holder releases, and takes the lock again from outside the waitlist. Returns the function that ends that hold. */
  const overtake = async () => {
    await release()
    let end = (): void => undefined
    const held = holder.call(new Promise<void>((resolve) => (end = resolve)), { waitTime: 0 })
    await sleep(100)
    return () => (end(), held)
  }
  return { members, overtake }
}

export function givingUpSuite(
  scenario: (title: string, body: (fleet: Fleet) => Promise<void>) => void,
): void {
  for (const [how, latencyMs] of [
    ['loses every race', 10],
    // Whether a reply comes just in time depends on the jitter, so one latency alone can pass by chance.
    ['gets its replies too late, at a latency of 200 ms', 200],
    ['gets its replies too late, at a latency of 240 ms', 240],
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

  for (const [when, afterMs] of [
    ['within a second', 0],
    ['with a reservation', 1_200],
  ] as const)
    scenario(`passes the place on after a lost race if the caller gives up ${when}`, async (fleet) => {
      const {
        members: [distant, second],
        overtake,
      } = await contest(fleet)
      const abort = await lineUpAbortable(fleet, distant)
      const calls = await fleet.lineUp([second, distant])
      const release = await overtake()
      // An abort during a poll would count as a failed attempt and end the reservation, so polls must be brief.
      distant.process.link.latencyMs = 0.1
      await sleep(afterMs)
      await abort()
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('holder w1 w2')
    })

  scenario('passes an old place on to a new caller just after a lost race', async (fleet) => {
    const {
      members: [distant, second],
      overtake,
    } = await contest(fleet)
    const abort = await lineUpAbortable(fleet, distant)
    const calls = await fleet.lineUp([second])
    await sleep(2_000)
    const release = await overtake()
    calls.push(...(await fleet.lineUp([distant])))
    await abort()
    await release()
    await Promise.all(calls)
    expect(fleet.order).toBe('holder w1 w2')
  })

  scenario('ranks a process by its next caller if it lost a race long ago', async (fleet) => {
    const {
      members: [distant, second],
      overtake,
    } = await contest(fleet)
    const abort = await lineUpAbortable(fleet, distant)
    const calls = await fleet.lineUp([second])
    const release = await overtake()
    // Long enough for a poll that finds the same holder. The next caller is too new to reserve the lock.
    await sleep(6_000)
    calls.push(...(await fleet.lineUp([distant])))
    await abort()
    await release()
    await Promise.all(calls)
    expect(fleet.order).toBe('holder w2 w1')
  })

  scenario('ranks a process by its next caller if it lost a race just before a timeout', async (fleet) => {
    const {
      members: [distant, second, third],
      overtake,
    } = await contest(fleet)
    // The last polls of this caller ignore the waitlist, so their replies name no rank.
    const calls = await fleet.lineUp([distant], { waitTime: 800, pollInterval: 30 })
    calls.push(...(await fleet.lineUp([second])))
    await sleep(450)
    const release = await overtake()
    // This caller never reserves. The end of a reservation would wake the next one, which must rejoin by itself.
    const abort = await lineUpAbortable(fleet, distant)
    await sleep(950)
    calls.push(...(await fleet.lineUp([distant, third])))
    await abort()
    await release()
    await Promise.all(calls)
    expect(fleet.order).toBe('holder w2 w1 w3')
  })
}
