import { describe, expect, test } from 'vitest'
import type { HoldfastEvents } from '../../src/index.ts'
import { collectEvents } from './events.ts'
import { TrackedPromise } from './concurrency.ts'
import { SHORT_TTL_MS, OTHER_OWNER, type LockHarness } from './harness.ts'
import { objectFields, callFields } from './event-fields.ts'

const aDuration = expect.toSatisfy((ms: unknown) => typeof ms === 'number' && ms >= 0) as number

/** Tests when diagnostics events are published, and their exact fields. */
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

  describe('diagnostics events', () => {
    test('an uncontended acquire and release publish `start`, `granted` and `release` events', async () => {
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

    harness.slow('a wait that times out publishes start, wait and timeout events', async () => {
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

    test('a caller queued behind another local caller also publishes a wait event', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      const mine = await newLock(name)
      const collected = collectEvents('holdfast:acquire:wait', name)
      const waiters = [mine.acquire(), mine.acquire()]
      await harness.env.until(() => collected.length > 1, 'both callers wait')
      expect(collected).toHaveLength(2)
      // Every fair lock caller sends its own attempt. For other locks only the head of the local queue does.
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

    harness.timed('an abort publishes an `aborted` event, not a `failed` event', async () => {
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

    test('an error publishes a `failed` event with that error', async () => {
      const name = harness.uniqueName()
      await harness.env.writeUnrelatedData(name, 'list')
      const collected = collectAll(name)
      const error: unknown = await (await newLock(name)).acquire().catch((reason: unknown) => reason)
      expect(collected['acquire:failed']).toEqual([{ ...callFields(name), waited: aDuration, error }])
    })

    harness.slow('each renewal publishes renew:ok with the time that was left on the lease', async () => {
      const name = harness.uniqueName()
      const collected = collectEvents('holdfast:renew:ok', name)
      const mine = await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })
      const lease = await mine.acquire()
      await harness.env.until(() => collected.length >= 2, 'the lease is renewed twice')
      for (const event of collected) {
        expect(event).toEqual({ ...objectFields(name), owner: lease.owner, slack: aDuration })
        expect(event.slack).toBeLessThanOrEqual(SHORT_TTL_MS)
      }
    })

    harness.slow(
      "a stolen lock publishes a lost event, then a release event with outcome 'stolen'",
      async () => {
        const name = harness.uniqueName()
        const lease = await (await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })).acquire()
        const collected = collectAll(name)
        await harness.env.steal(name, OTHER_OWNER, { kind, ttlMs: 60_000 })
        await harness.env.until(() => !lease.held, 'the loss is detected')
        await lease.release()
        expect(nonEmpty(collected)).toEqual({
          lost: [{ ...objectFields(name), owner: lease.owner, reason: 'stolen', held: aDuration }],
          release: [{ ...objectFields(name), owner: lease.owner, outcome: 'stolen', held: aDuration }],
        })
      },
    )
  })
}
