/** Who gets a busy lock next, and what waiting costs. All times are simulated. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Redis } from 'ioredis'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { WAITLIST_TTL_MS } from '../../../src/engine/model/waitlist.ts'
import type { WakeupEvent } from '../../../src/index.ts'
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import { OUTSIDER } from '../search/scenario.ts'
import { NAME, withFleet, type Fleet, type FleetSpec, type Member } from './fleet.ts'
import { givingUpSuite } from './giving-up.suite.ts'
import { writersSuite } from './writers.suite.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

/** The documented limit on how long dead waiters keep a lock free. */
const MAX_FREE_MS = 2_500
/** A few round trips. The shortest pause for a waiter that does not react is far longer. */
const HAND_OVER_MS = 50
/** The documented time in which a waiter must answer before it is skipped. */
const ANSWER_MS = 400
/** The documented limit on the time between two polls of a waiter that is behind. */
const MAX_POLL_MS = 1_800

const longestFreeMs = ({ grants }: Fleet) => Math.max(...grants.map(({ freeMs }) => freeMs))
const isWaitlistCommand = (command: string) => / [15]000 400 /.test(command)
const waitlistCommands = ({ commands }: Fleet) => commands.filter(isWaitlistCommand)

async function storedWaiters({ process, redisClient, pool }: Member): Promise<string[]> {
  const text = await process.run(async () => {
    const query = "SELECT doc FROM holdfast_locks WHERE doc LIKE '5 %'"
    if (pool !== undefined) return (await pool.query<{ doc: string }>(query)).rows[0]?.doc
    const redis = redisClient as Redis
    return redis.hget(String(await redis.keys('*:waitlist')), 'waiters')
  })
  return text?.match(/[0-9a-f]{16}(?=:)/g) ?? []
}

async function deleteWaitlist({ process, redisClient, pool }: Member): Promise<void> {
  const deletedCount = await process.run(async () => {
    if (pool !== undefined)
      return (await pool.query("DELETE FROM holdfast_locks WHERE doc LIKE '5 %'")).rowCount
    const redis = redisClient as Redis
    return redis.del(await redis.keys('*:waitlist'))
  })
  expect(deletedCount).toBe(1)
}

/** Leaves the lock free, with a frozen process first in its waitlist. */
async function freezeFirstWaiter(fleet: Fleet): Promise<void> {
  const { release } = await fleet.hold()
  const frozen = await fleet.add('frozen')
  await fleet.lineUpAndForget([frozen])
  frozen.process.pause()
  await release()
}

/** Returns processes that have just had very short turns. The lock is free. */
async function briskFleet(fleet: Fleet): Promise<[Member, Member, Member, ...Member[]]> {
  const members = await fleet.addMany('w', 6)
  await fleet.compete(members, 300, 2)
  await sleep(100)
  fleet.commands.length = fleet.grants.length = 0
  return members as [Member, Member, Member, ...Member[]]
}

export function waitlistSuite(spec: FleetSpec): void {
  const servers = new Servers()
  const scenario = (title: string, body: (fleet: Fleet) => Promise<void>) =>
    test(title, () => withFleet(servers, spec, body))

  describe(`${spec.kind} on ${spec.store}`, () => {
    afterAll(() => servers[Symbol.asyncDispose]())

    scenario('serves the waiting processes in order, and a holder that comes back last', async (fleet) => {
      const { holder, release } = await fleet.hold()
      const calls = await fleet.lineUp((await fleet.addMany('w', 5)).reverse())
      await release()
      await Promise.all([...calls, holder.call()])
      expect(fleet.order).toBe('w5 w4 w3 w2 w1 holder')
      expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
      // A grant removes its waiter, which therefore sends no leave.
      expect(fleet.commands.filter((command) => / left /.test(command))).toEqual([])
    })

    scenario('counts the time that a caller has waited behind another of its process', async (fleet) => {
      const { release } = await fleet.hold()
      const [busy, ...others] = (await fleet.addMany('w', 4)) as [Member, ...Member[]]
      const calls = await fleet.lineUp([busy, busy, ...others])
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('w1 w2 w1 w3 w4')
    })

    scenario('keeps the order through a hold that outlasts the TTL of the waitlist', async (fleet) => {
      const { release } = await fleet.hold()
      const calls = await fleet.lineUp(await fleet.addMany('w', 3), { waitTime: 200_000 })
      await sleep(WAITLIST_TTL_MS + 10_000)
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('w1 w2 w3')
    })

    scenario('gives 8 processes equal waits, for at most 10 commands a grant', async (fleet) => {
      const done = fleet.compete(await fleet.addMany('w', 8), 1_300, 5)
      await sleep(620)
      fleet.commands.length = fleet.grants.length = 0
      await sleep(680)
      const waits = fleet.grants.map(({ waitedMs }) => waitedMs)
      expect(fleet.commands.length / waits.length).toBeLessThanOrEqual(10)
      expect(Math.max(...waits) / Math.min(...waits)).toBeLessThan(1.5)
      await done
    })

    if (spec.store === 'redis' && spec.kind === 'lock')
      scenario('takes the release at its turn, even after hand-offs within the process', async (fleet) => {
        const members = await fleet.addMany('w', 4)
        const done = fleet.compete([...members, ...members, ...members], 1_200, 7)
        await sleep(600)
        fleet.grants.length = 0
        await sleep(600)
        expect(fleet.order).toContain('w1 w1')
        // An ignored release adds a pause of three round trips to the usual two.
        expect(longestFreeMs(fleet)).toBeLessThan(12)
        await done
      })

    scenario('has no waitlist for the callers of one process', async (fleet) => {
      const member = await fleet.add('w')
      await fleet.compete([member, member, member], 300, 20)
      expect(fleet.grants.length).toBeGreaterThan(3)
      expect(waitlistCommands(fleet)).toEqual([])
    })

    for (const [how, count] of [
      ['kill', 1],
      ['pause', 1],
      ['pause', 12],
    ] as const)
      scenario(
        `skips ${count} waiters at once after a ${how}, and keeps the order of the rest`,
        async (fleet) => {
          const { release } = await fleet.hold()
          const dead = await fleet.addMany('dead', count)
          await fleet.lineUpAndForget(dead)
          const calls = await fleet.lineUp(await fleet.addMany('w', 3))
          await sleep(1_000)
          for (const { process } of dead) process[how]()
          await release()
          await Promise.all(calls)
          expect(fleet.order).toBe('w1 w2 w3')
          expect(fleet.grants.filter(({ freeMs }) => freeMs > HAND_OVER_MS)).toHaveLength(1)
          expect(longestFreeMs(fleet)).toBeLessThan(MAX_FREE_MS)
        },
      )

    scenario('gives a skipped waiter its place back when it wakes up', async (fleet) => {
      const { release } = await fleet.hold()
      const [frozen, slow, ...others] = (await fleet.addMany('w', 4)) as [Member, Member, ...Member[]]
      const calls = [...(await fleet.lineUp([frozen])), slow.call(3_000)]
      await sleep(100)
      calls.push(...(await fleet.lineUp(others)))
      frozen.process.pause()
      await release()
      await sleep(MAX_FREE_MS)
      frozen.process.resume()
      await Promise.all(calls)
      expect(fleet.order).toBe('w2 w1 w3 w4')
    })

    scenario('skips a dead waiter while clients outside the waitlist keep the lock busy', async (fleet) => {
      await freezeFirstWaiter(fleet)
      const [outsider, waiter] = [await fleet.add('outsider'), await fleet.add('w')]
      const outsiders = fleet.compete([outsider], 5_000, 50, { waitTime: 0 })
      await sleep(20)
      expect(await waiter.call(20, { waitTime: 60_000 })).toBe('served')
      expect(fleet.grants.at(-1)?.waitedMs).toBeLessThan(MAX_FREE_MS)
      await outsiders
    })

    givingUpSuite(scenario)

    for (const how of ['times out', 'aborts', 'closes'] as const)
      scenario(`lets a waiter that ${how} delay nobody`, async (fleet) => {
        const { release } = await fleet.hold()
        const [quitter, ...others] = (await fleet.addMany('w', 3)) as [Member, ...Member[]]
        const controller = new AbortController()
        const options = { signal: controller.signal, waitTime: how === 'times out' ? 1_000 : 60_000 }
        const calls = [...(await fleet.lineUp([quitter], options)), ...(await fleet.lineUp(others))]
        if (how === 'aborts') quitter.process.run(() => controller.abort())
        if (how === 'closes') await quitter.process.run(() => quitter.holdfast.close())
        await calls[0]
        await release()
        await Promise.all(calls)
        expect(fleet.order).toBe('w2 w3')
        expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
      })

    for (const waitTime of [1, 120, 700])
      scenario(`does not time out after ${waitTime} ms on a lock that stays free`, async (fleet) => {
        await freezeFirstWaiter(fleet)
        expect(await (await fleet.add('w')).call(0, { waitTime })).toBe('served')
      })

    scenario('does not time out behind a patient caller of its own process either', async (fleet) => {
      await freezeFirstWaiter(fleet)
      const member = await fleet.add('w')
      const patient = member.call(0, { waitTime: 60_000 })
      await sleep(50)
      expect(await Promise.all([patient, member.call(0, { waitTime: 120 })])).toEqual(['served', 'served'])
    })

    scenario('keeps to the waitlist again after a hurried caller has left', async (fleet) => {
      const { release } = await fleet.hold()
      const [distant, member] = (await fleet.addMany('w', 2)) as [Member, Member]
      distant.process.link.latencyMs = 15
      const calls = await fleet.lineUp([distant, member])
      expect(await member.call(0, { waitTime: 150 })).toBe('HOLDFAST_WAIT_TIMEOUT')
      await sleep(800)
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('w1 w2')
    })

    scenario('does not time out on a free lock after a more hurried caller has left', async (fleet) => {
      const { release } = await fleet.hold()
      const [frozen, member] = (await fleet.addMany('w', 2)) as [Member, Member]
      await fleet.lineUpAndForget([frozen])
      frozen.process.pause()
      const calls = [60_000, 150, 600, 60_000].map((waitTime) => member.call(0, { waitTime }))
      await sleep(200)
      await release()
      expect(await Promise.all(calls)).toEqual(['served', 'HOLDFAST_WAIT_TIMEOUT', 'served', 'served'])
    })

    scenario('lets short-lived processes clear a dead waiter away', async (fleet) => {
      await freezeFirstWaiter(fleet)
      for (const name of ['a', 'b', 'c']) {
        const member = await fleet.add(name)
        expect(await member.call(0, { waitTime: 400 })).toBe('served')
        await member.process.run(() => member.holdfast.close())
      }
      expect(fleet.grants.at(-1)?.waitedMs).toBeLessThan(HAND_OVER_MS)
    })

    scenario('lets calls with a short signal clear a dead waiter away', async (fleet) => {
      await freezeFirstWaiter(fleet)
      const member = await fleet.add('w')
      const call = () => member.call(0, { signal: member.process.run(() => AbortSignal.timeout(300)) })
      await call()
      expect([await call(), await call()]).toEqual(['served', 'served'])
    })

    scenario('restores the order after the waitlist was deleted', async (fleet) => {
      const { holder, release } = await fleet.hold()
      const calls = await fleet.lineUp(await fleet.addMany('w', 5))
      await deleteWaitlist(holder)
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('w1 w2 w3 w4 w5')
      // Those behind do not hear the releases, so only their polls can show them the loss.
      expect(longestFreeMs(fleet)).toBeLessThan(MAX_POLL_MS)
    })

    scenario('waits without the waitlist if the instance has no subscriber', async (fleet) => {
      await freezeFirstWaiter(fleet)
      await (await fleet.add('w', undefined, { subscriber: 'off' })).call()
      expect(fleet.grants[0]?.waitedMs).toBeLessThan(HAND_OVER_MS)
    })

    if (spec.kind === 'write') writersSuite(spec, scenario)
    if (spec.kind !== 'lock') return

    scenario('skips a dead waiter for a caller that gets no message and polls rarely', async (fleet) => {
      const { release } = await fleet.hold()
      const dead = await fleet.addMany('dead', 5)
      await fleet.lineUpAndForget(dead)
      const calls = await fleet.lineUp([await fleet.add('w')], { pollInterval: 30_000 })
      fleet.server.losesMessage = () => true
      for (const { process } of dead) process.kill()
      await release()
      await Promise.all(calls)
      expect(longestFreeMs(fleet)).toBeLessThan(MAX_FREE_MS)
    })

    scenario(
      'leaves the first waiter asleep behind a long holder, also after a change of holder',
      async (fleet) => {
        const { release } = await fleet.hold()
        const [successor, ...standbys] = (await fleet.addMany('w', 3)) as [Member, ...Member[]]
        const held = successor.call(20_000)
        await sleep(100)
        const calls = await fleet.lineUp(standbys)
        await release()
        await sleep(3_000)
        let messageCount = 0
        fleet.server.losesMessage = () => ((messageCount += 1), false)
        await sleep(15_000)
        // Each message costs two writes. Another waiter may ask just before one of the first waiter's three polls.
        expect(messageCount).toBeLessThanOrEqual(3)
        await Promise.all([held, ...calls])
      },
    )

    scenario('removes a dead waiter behind a long holder', async (fleet) => {
      const { release } = await fleet.hold()
      const dead = await fleet.add('dead')
      await fleet.lineUpAndForget([dead])
      dead.process.kill()
      const calls = await fleet.lineUp([await fleet.add('w')])
      await sleep(7_000)
      await release()
      await Promise.all(calls)
      expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
    })

    scenario('gives a lock and a fenced lock of one name and instance a place each', async (fleet) => {
      const { release } = await fleet.hold()
      const [both, ...others] = (await fleet.addMany('w', 3)) as [Member, ...Member[]]
      const calls = await fleet.lineUp([both, ...others])
      const fenced = both.process.run(() => both.holdfast.fencedLock(NAME).using(() => fleet.order))
      await sleep(100)
      expect(await storedWaiters(both)).toHaveLength(4)
      await release()
      expect(await fenced).toBe('w1 w2 w3')
      await Promise.all(calls)
    })

    scenario('skips a dead waiter when the lease of a dead holder expires', async (fleet) => {
      const [holder, dead, waiter] = (await fleet.addMany('w', 3)) as [Member, Member, Member]
      void holder.call(60_000, { leaseTime: 1_000 })
      await sleep(50)
      await fleet.lineUpAndForget([dead])
      const call = waiter.call()
      for (const { process } of [holder, dead]) process.kill()
      await call
      expect(fleet.grants.at(-1)?.waitedMs).toBeLessThan(MAX_FREE_MS)
    })

    scenario('hears the release if a caller in its last stretch has used up the wake-up', async (fleet) => {
      const { release } = await fleet.hold()
      const [first, member] = (await fleet.addMany('w', 2)) as [Member, Member]
      const calls = [first.call(400)]
      await sleep(100)
      calls.push(member.call(0, { waitTime: 600 }), member.call(0))
      await sleep(400)
      // The last stretch begins with one attempt, and then waits for the release too.
      fleet.commands.length = 0
      await sleep(100)
      expect(fleet.commands).toEqual([])
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('w1 w2')
      expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
    })

    scenario(
      'does not time out on a free lock if its last stretch begins during an attempt',
      async (fleet) => {
        const [member, frozen] = [await fleet.add('w'), await fleet.add('frozen')]
        const held = member.call(400)
        await sleep(100)
        await fleet.lineUpAndForget([frozen])
        frozen.process.pause()
        await sleep(100)
        // This call waits for a local holder, so no later subscription to the releases causes an attempt.
        const call = member.call(0, { waitTime: 400 })
        fleet.server.onCommand = (client, command) => {
          if (client === member.process && isWaitlistCommand(command.join(' '))) client.pause()
        }
        // The reply to its join arrives in the last stretch, and the next poll would come too late.
        await sleep(300)
        fleet.server.onCommand = undefined
        member.process.resume()
        expect(await Promise.all([held, call])).toEqual(['served', 'served'])
      },
    )

    scenario('does not reserve the lock for a waiter that merely waits its turn', async (fleet) => {
      await fleet.compete(await fleet.addMany('w', 6), 2_500, 400)
      expect(fleet.commands.filter((text) => / 2000\b/.test(text))).toEqual([])
    })

    scenario('does not start the time again when a frozen waiter wakes up only to leave', async (fleet) => {
      const { release } = await fleet.hold()
      const dead = (await fleet.addMany('dead', 4)).map((member) => ({ member, stop: new AbortController() }))
      for (const { member, stop } of dead) await fleet.lineUpAndForget([member], { signal: stop.signal })
      const calls = await fleet.lineUp([await fleet.add('w')])
      await sleep(1_000)
      for (const { member } of dead) member.process.pause()
      await release()
      for (const { member, stop } of dead.slice(0, -1)) {
        await sleep(800)
        member.process.run(() => stop.abort())
        member.process.resume()
      }
      await Promise.all(calls)
      expect(longestFreeMs(fleet)).toBeLessThan(MAX_FREE_MS)
    })

    scenario('keeps the order of waiters that began together when they join again', async (fleet) => {
      const { release } = await fleet.hold()
      const members = await fleet.addMany('w', 2)
      const calls = members.map((member) => member.call(20, { waitTime: 200_000 }))
      await sleep(1_000)
      const before = await storedWaiters(members[0] as Member)
      expect(before).toHaveLength(2)
      // The later a join arrives, the shorter the wait that it claims.
      for (const slow of members) {
        for (const member of members) member.process.link.latencyMs = member === slow ? 20 : 1
        await sleep(WAITLIST_TTL_MS / 3)
        expect(await storedWaiters(slow)).toEqual(before)
      }
      await release()
      await Promise.all(calls)
    })

    if (spec.store === 'redis')
      scenario('does not send a join again after NOSCRIPT if the waiter has left', async (fleet) => {
        const { holder, release } = await fleet.hold()
        const [staying, near, far] = (await fleet.addMany('w', 3)) as [Member, Member, Member]
        const [nearStop, farStop] = [new AbortController(), new AbortController()]
        const calls = await fleet.lineUp([staying])
        calls.push(...(await fleet.lineUp([near], { signal: nearStop.signal })))
        await holder.process.run(() => (holder.redisClient as Redis).script('FLUSH'))
        far.process.link.latencyMs = 20
        // The near waiter's leave loads the script, so the far waiter's leave finds it, although its join did not.
        fleet.server.onCommand = (client, command) => {
          if (client !== far.process || !isWaitlistCommand(command.join(' '))) return
          near.process.run(() => nearStop.abort())
          far.process.run(() => farStop.abort())
        }
        await far.call(0, { signal: farStop.signal, waitTime: 60_000 })
        await sleep(500)
        expect(await storedWaiters(holder)).toHaveLength(1)
        await release()
        await Promise.all(calls)
      })

    if (spec.store === 'redis')
      scenario(
        'looks up the holder only for the first waiter, and for one that is about to time out',
        async (fleet) => {
          await fleet.hold()
          const [first, second] = (await fleet.addMany('w', 2)) as [Member, Member]
          const lookups = () => fleet.commands.filter((command) => command.startsWith('GET ')).length
          await fleet.lineUpAndForget([first])
          expect(lookups()).toBe(1)
          const [call] = await fleet.lineUp([second], { waitTime: 600 })
          expect(lookups()).toBe(1)
          await call
          expect(lookups()).toBe(2)
        },
      )

    scenario('ignores the releases when its next caller is behind other waiters', async (fleet) => {
      const { release } = await fleet.hold()
      const [busy, ...others] = (await fleet.addMany('w', 7)) as [Member, ...Member[]]
      const calls = await fleet.lineUp([busy, ...others, busy])
      let attemptCount = 0
      fleet.server.onCommand = (client, command) => {
        if (client === busy.process && isWaitlistCommand(command.join(' '))) attemptCount += 1
      }
      await release()
      await Promise.all(calls)
      expect(fleet.order).toBe('w1 w2 w3 w4 w5 w6 w7 w1')
      expect(attemptCount).toBeLessThan(others.length)
    })

    scenario('gets the lock when the reservation of a dead outsider has expired', async (fleet) => {
      const { release } = await fleet.hold()
      const [winner, member] = (await fleet.addMany('w', 2)) as [Member, Member]
      const dead = await fleet.add('dead', undefined, { subscriber: 'off' })
      const calls = [winner.call(1_000)]
      await fleet.lineUpAndForget([dead])
      await sleep(1_500)
      // The outsider reserves the lock when it sees that it has been overtaken.
      await release()
      await sleep(800)
      dead.process.kill()
      calls.push(member.call(0, { pollInterval: 30_000 }))
      await Promise.all(calls)
      expect(fleet.grants.at(-1)?.freeMs).toBeGreaterThan(ANSWER_MS)
      expect(fleet.grants.at(-1)?.freeMs).toBeLessThan(MAX_FREE_MS)
    })

    scenario('wakes a waiter for its turn without a poll', async (fleet) => {
      const { release } = await fleet.hold()
      const calls = await fleet.lineUp(await fleet.addMany('w', 3))
      const causes = new Set<string>()
      const record = (event: unknown) => causes.add((event as WakeupEvent).cause)
      subscribe('holdfast:wakeup', record)
      await release()
      await Promise.all(calls)
      unsubscribe('holdfast:wakeup', record)
      expect(causes).toEqual(new Set(['message', 'resync']))
    })

    if (spec.store === 'redis')
      scenario('makes only one attempt when a waiter becomes first', async (fleet) => {
        const { release } = await fleet.hold()
        const [first, second] = (await fleet.addMany('w', 2)) as [Member, Member]
        const calls = [first.call(4 * HAND_OVER_MS)]
        await sleep(100)
        calls.push(...(await fleet.lineUp([second])))
        fleet.commands.length = 0
        await release()
        await sleep(HAND_OVER_MS)
        // The other one is the grant to the waiter ahead.
        expect(waitlistCommands(fleet)).toHaveLength(2)
        await Promise.all(calls)
      })

    describe('with very short holds', () => {
      /** Returns the mean time between two holds, and the messages for each grant. */
      async function compete(fleet: Fleet, random: number) {
        const members = await fleet.addMany('w', 8)
        for (const { process } of members) vi.spyOn(process.random, 'next').mockReturnValue(random)
        const done = fleet.compete(members, 1_200, 7)
        // A channel stays subscribed for a while after its last use.
        await sleep(900)
        let messageCount = (fleet.grants.length = 0)
        fleet.server.losesMessage = () => ((messageCount += 1), false)
        await sleep(300)
        const { length } = fleet.grants
        const result = {
          freeMs: fleet.grants.reduce((sum, { freeMs }) => sum + freeMs, 0) / length,
          messages: messageCount / length,
        }
        await done
        return result
      }

      test('hands over sooner with early attempts, which need no message about the release', async () => {
        const early = await withFleet(servers, spec, (fleet) => compete(fleet, 0.5))
        // Writers make no early attempts.
        const usual = await withFleet(servers, { ...spec, kind: 'write' }, (fleet) => compete(fleet, 0.5))
        expect(early.freeMs).toBeLessThan(0.9 * usual.freeMs)
        expect(early.messages).toBeLessThan(1.5)
        expect(usual.messages).toBeGreaterThan(2)
      })

      test('leaves some turns open, in which a client without a waitlist can win', async () => {
        const outsiderTurns = (random: number) =>
          withFleet(servers, spec, async (fleet) => {
            const members = await fleet.addMany('w', 4)
            for (const { process } of members) vi.spyOn(process.random, 'next').mockReturnValue(random)
            await fleet.compete([...members, await fleet.add('old', OUTSIDER)], 1_000, 5)
            fleet.grants.shift()
            expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
            return fleet.grants.filter(({ name }) => name === 'old').length
          })
        expect(await outsiderTurns(0)).toBeGreaterThan(2 * (await outsiderTurns(0.5)))
      })

      scenario('does not subscribe for a waiter that has left during its open turn', async (fleet) => {
        const members = await briskFleet(fleet)
        // A channel stays subscribed for a while after its last use.
        await sleep(600)
        const calls = members.map((member) => {
          vi.spyOn(member.process.random, 'next').mockReturnValue(0)
          return member.call(7, { signal: member.process.run(() => AbortSignal.timeout(45)) })
        })
        await sleep(45)
        fleet.commands.length = 0
        await Promise.all([...calls, sleep(100)])
        expect(fleet.commands.filter((command) => /^(subscribe|listen) /i.test(command))).toEqual([])
      })

      for (const how of ['kill', 'pause'] as const)
        scenario(`skips a waiter after a ${how}`, async (fleet) => {
          const [dead, ...others] = await briskFleet(fleet)
          const done = fleet.compete(others, 300, 2)
          await sleep(100)
          void dead.call()
          await sleep(20)
          dead.process[how]()
          await done
          expect(fleet.order).not.toContain(dead.name)
          expect(longestFreeMs(fleet)).toBeGreaterThan(ANSWER_MS)
          expect(longestFreeMs(fleet)).toBeLessThan(MAX_FREE_MS)
        })

      scenario('hands over at once and in order when the holds become long', async (fleet) => {
        const members = await briskFleet(fleet)
        const calls = []
        for (const member of members) {
          calls.push(member.call(170))
          await sleep(20)
        }
        await Promise.all(calls)
        fleet.grants.shift()
        expect(fleet.order).toBe('w2 w3 w4 w5 w6')
        expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
      })

      scenario('wakes a lone waiter by the release, without polls', async (fleet) => {
        const [member] = await briskFleet(fleet)
        const { release } = await fleet.hold()
        const calls = await fleet.lineUp([member])
        fleet.commands.length = 0
        await sleep(700)
        expect(fleet.commands.filter((command) => !/^un(subscribe|listen) /i.test(command))).toEqual([])
        await release()
        await Promise.all(calls)
        expect(longestFreeMs(fleet)).toBeLessThan(HAND_OVER_MS)
      })

      scenario('skips nobody in its last attempt if it cannot have heard the releases', async (fleet) => {
        const [first, second, hurried] = await briskFleet(fleet)
        const { holder, release } = await fleet.hold()
        await fleet.lineUpAndForget([first, second])
        for (const { process } of [first, second]) process.pause()
        await release()
        const call = hurried.call(20, { waitTime: 300 })
        await sleep(50)
        first.process.resume()
        await call
        expect(fleet.order).toBe('w1 w3')
        expect(await storedWaiters(holder)).toHaveLength(1)
      })
    })

    const outsiders: Record<string, (member: Member) => Promise<unknown>> = {
      tryAcquire: ({ holdfast }) => holdfast.lock(NAME).tryAcquire(),
      'waitTime: 0': ({ holdfast }) => holdfast.lock(NAME).acquire({ waitTime: 0 }),
      multiLock: ({ holdfast }) =>
        holdfast.multiLock([holdfast.lock(NAME), holdfast.fencedLock('other')]).acquire(),
      spinLock: ({ holdfast }) => holdfast.spinLock(NAME).acquire(),
      singleFlight: ({ holdfast }) => holdfast.singleFlight(NAME, { check: () => undefined }, () => 1),
      leader: ({ holdfast }) => new Promise((resolve) => void holdfast.leader(NAME).run(() => resolve(true))),
      once: ({ holdfast }) => holdfast.once(NAME, { every: 60_000 }, () => 1).then(({ ran }) => ran),
    }
    for (const [title, call] of Object.entries(outsiders))
      scenario(`lets ${title} ignore the waitlist`, async (fleet) => {
        await freezeFirstWaiter(fleet)
        const member = await fleet.add('w')
        const calledAtMs = fleet.simulation.nowMs
        expect(await member.process.run(() => call(member))).toBeTruthy()
        expect(fleet.simulation.nowMs - calledAtMs).toBeLessThan(2 * HAND_OVER_MS)
      })

    for (const [version, oldCount, newCount] of [
      [OUTSIDER, 1, 6],
      [OUTSIDER, 4, 1],
      [LATEST_RELEASE, 1, 6],
      [LATEST_RELEASE, 4, 1],
    ] as const)
      scenario(
        `shares the lock among ${newCount} of its processes and ${oldCount} of ${version}`,
        async (fleet) => {
          const members = [
            ...(await fleet.addMany('old', oldCount, version)),
            ...(await fleet.addMany('new', newCount)),
          ]
          await fleet.compete(members, 3_000, 3)
          const turnsOf = ({ name }: Member) => fleet.grants.filter((grant) => grant.name === name).length
          expect(Math.min(...members.map(turnsOf))).toBeGreaterThan(2)
        },
      )
  })
}
