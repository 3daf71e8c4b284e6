import { describe, expect, test } from 'vitest'
import type { HoldfastEvents } from '../../src/index.js'
import { collectEvents } from './events.js'
import { TrackedPromise } from './concurrency.js'
import { OTHER_OWNER, type LockHarness } from './harness.js'
import { objectFields, callFields } from './event-fields.js'

const aDuration = expect.toSatisfy((ms: unknown) => typeof ms === 'number' && ms >= 0) as number

/** The diagnostics channels: what is told when, in exactly these words. */
export function events({ harness, kind, newLock }: LockHarness): void {
  const collectAll = (name: string) => {
    const channels: (keyof HoldfastEvents)[] = [
      'holdfast:acquire:start',
      'holdfast:acquire:wait',
      'holdfast:acquire:granted',
      'holdfast:acquire:timeout',
      'holdfast:acquire:aborted',
      'holdfast:acquire:failed',
      'holdfast:lost',
      'holdfast:release',
    ]
    return Object.fromEntries(
      channels.map((channel) => [channel.slice('holdfast:'.length), collectEvents(channel, name)]),
    )
  }
  const nonEmpty = (events: Record<string, unknown[]>) =>
    Object.fromEntries(Object.entries(events).filter(([, collected]) => collected.length > 0))

  describe('events tell of', () => {
    test('a grant and a release', async () => {
      const name = harness.uniqueName()
      const collected = collectAll(name)
      const mine = await newLock(name)
      const lease = await mine.acquire({ waitTime: 5_000 })
      const token = 'token' in lease ? lease.token : undefined
      await lease.release()
      expect(nonEmpty(collected)).toEqual({
        'acquire:start': [{ ...callFields(name), waitTime: 5_000 }],
        'acquire:granted': [
          { ...callFields(name), owner: lease.owner, waited: aDuration, holdCount: 1, token },
        ],
        release: [{ ...objectFields(name), owner: lease.owner, outcome: 'released', held: aDuration }],
      })
    })

    harness.slow('events tell of waiting, and its end in vain', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      const mine = await newLock(name)
      const collected = collectAll(name)
      expect(await harness.env.settled(mine.tryAcquire({ waitTime: 2_000 }))).toBeNull()
      expect(nonEmpty(collected)).toEqual({
        'acquire:start': [{ ...callFields(name), waitTime: 2_000 }],
        'acquire:wait': [
          { ...callFields(name), holder: lease.owner, holderTtl: harness.sessions ? -1 : aDuration },
        ],
        'acquire:timeout': [{ ...callFields(name), waited: aDuration }],
      })
    })

    test('waiting in line behind another call of the process', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      const mine = await newLock(name)
      const collected = collectEvents('holdfast:acquire:wait', name)
      const waiters = [mine.acquire(), mine.acquire()]
      await harness.env.until(() => collected.length > 1, 'both wait')
      expect(collected).toHaveLength(2)
      // Only a fair lock's callers all ask for themselves.
      if (kind !== 'fair')
        expect(collected).toContainEqual({ ...callFields(name), holder: undefined, holderTtl: undefined })
      expect(collected).toContainEqual({
        ...callFields(name),
        holder: lease.owner,
        holderTtl: harness.sessions ? -1 : aDuration,
      })
      await lease.release()
      for (const waiter of waiters) await (await harness.env.settled(waiter)).release()
    })

    test('an abort', async () => {
      const name = harness.uniqueName()
      await (await newLock(name)).acquire()
      const mine = await newLock(name)
      const collected = collectAll(name)
      const controller = new AbortController()
      const attempt = new TrackedPromise(mine.acquire({ signal: controller.signal }))
      await harness.env.advance(20)
      controller.abort('gone')
      await expect(attempt.promise).rejects.toBe('gone')
      expect(collected['acquire:aborted']).toEqual([
        { ...callFields(name), waited: aDuration, reason: 'gone' },
      ])
      expect(collected['acquire:failed']).toEqual([])
    })

    test('a failure', async () => {
      const name = harness.uniqueName()
      await harness.env.writeUnrelatedData(name, 'list')
      const collected = collectAll(name)
      const error: unknown = await (await newLock(name)).acquire().catch((reason: unknown) => reason)
      expect(collected['acquire:failed']).toEqual([{ ...callFields(name), waited: aDuration, error }])
    })

    harness.slow('events tell of renewals, with the slack that was left', async () => {
      const name = harness.uniqueName()
      const collected = collectEvents('holdfast:renew:ok', name)
      const mine = await newLock(name, { lockWatchdogTimeout: 1_500 })
      const lease = await mine.acquire()
      await harness.env.until(() => collected.length >= 2, 'it is renewed')
      for (const event of collected) {
        expect(event).toEqual({ ...objectFields(name), owner: lease.owner, slack: aDuration })
        expect(event.slack).toBeLessThanOrEqual(1_500)
      }
    })

    harness.slow('events tell of a loss and the outcome of the release after it', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name, { lockWatchdogTimeout: 1_500 })).acquire()
      const collected = collectAll(name)
      await harness.env.steal(name, OTHER_OWNER, { kind, ttlMs: 60_000 })
      await harness.env.until(() => !lease.held, 'the loss is found')
      await lease.release()
      expect(nonEmpty(collected)).toEqual({
        lost: [{ ...objectFields(name), owner: lease.owner, reason: 'stolen', held: aDuration }],
        release: [{ ...objectFields(name), owner: lease.owner, outcome: 'stolen', held: aDuration }],
      })
    })
  })
}
