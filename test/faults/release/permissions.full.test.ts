/** Redis users with restricted ACL permissions. */
import { describe, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { IOREDIS_6, NODE_REDIS_6, open, type Variant } from '../../stores/redis/clients/variants.ts'
import { eventually } from '../../support/eventually.ts'
import { documentedAclRules } from '../../support/acl-rules.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { untilMoreEvents, untilCompensated, SHORT_LEASE_MS } from '../support/helpers.ts'

simulateEachTest()

const NAME = 'app:42'
const FAMILIES = ['lock', 'mutex'] as const

/**
 * Returns a Holdfast for a user with only these permissions, plus those that the client's handshake needs.
 */
async function holdfastOf(
  fixture: RedisFixture,
  variant: Variant,
  permissions: readonly string[],
): Promise<Holdfast> {
  const handshakeCommands = ['+info', '+client', '+hello']
  await fixture.command(
    'ACL',
    'SETUSER',
    'app',
    'reset',
    'on',
    '>secret',
    ...handshakeCommands,
    ...permissions,
  )
  const client = await open(variant, fixture.port, { username: 'app', password: 'secret' })
  fixture.defer(() => client.destroy())
  return fixture.holdfast(
    { lockWatchdogTimeout: SHORT_LEASE_MS, commandTimeout: 1_000 },
    client.raw as object,
  )
}

describe.each([IOREDIS_6, NODE_REDIS_6])('with $name', (variant) => {
  test.each(FAMILIES)('fault 24: a %s works with only the documented ACL permissions', async (family) => {
    await using fixture = await openFixture()
    const diagnoses = fixture.record('holdfast:diagnosis')
    const woken = fixture.record('holdfast:wakeup')
    const renewed = fixture.record('holdfast:renew:ok')
    const holdfast = await holdfastOf(fixture, variant, documentedAclRules([family], 'app:*'))
    const lock = holdfast[family](NAME)
    const lease = await lock.acquire()
    await untilMoreEvents(renewed, NAME, 1)
    if (family === 'lock') {
      const nested = await holdfast.lock(NAME).acquire({ within: lease })
      expect(await nested.release()).toBe('still-held')
    }
    await lease.extend(60_000)
    expect(await lock.isLocked()).toBe(true)
    expect(await lock.remainingTime()).toBeGreaterThan(59_000)

    const waiter = await holdfastOf(fixture, variant, documentedAclRules([family], 'app:*'))
    const waiting = waiter[family](NAME).acquire({ pollInterval: 3_600_000 })
    await eventually(() => woken.some(({ cause }) => cause === 'resync'), 'the waiter subscribes')
    expect(await lease.release()).toBe('released')
    await waiting
    expect(await lock.forceRelease()).toBe(true)

    // The permissions also allow writing a tombstone.
    await fixture.command('CLIENT', 'PAUSE', 200, 'WRITE')
    const undone = holdfast[family]('app:43').tryAcquire({ signal: AbortSignal.timeout(50) })
    await expect(undone).rejects.toThrow(/timeout/)
    await untilCompensated(holdfast)
    expect(await fixture.command('EXISTS', 'app:43')).toBe(0)
    expect(await fixture.command('KEYS', '*:{app:43}:*')).toHaveLength(1)
    expect(diagnoses.map(({ kind }) => kind).filter((kind) => kind !== 'renewal-late')).toEqual([
      'compensating',
    ])
  })

  test.each(FAMILIES)(
    "fault 24: acquiring a %s without a required permission reports the server's error",
    async (family) => {
      await using fixture = await openFixture()
      const permissions = documentedAclRules([family], 'app:*')
      for (const missing of ['+evalsha', '~app:*', '+exists']) {
        const holdfast = await holdfastOf(
          fixture,
          variant,
          permissions.filter((right) => right !== missing),
        )
        const error: unknown = await holdfast[family](NAME)
          .acquire()
          .catch((reason: unknown) => reason)
        expect(error, missing).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', lock: NAME })
        expect((error as Error).message, missing).toMatch(/NOPERM|can't run this command/)
        await holdfast.close({ drain: 0 })
      }
      expect(await fixture.command('EXISTS', NAME)).toBe(0)
    },
  )

  test.each(FAMILIES)(
    'fault 25: without channel permissions, a %s is still released and waiters detect the release by polling',
    async (family) => {
      await using fixture = await openFixture()
      const diagnoses = fixture.record('holdfast:diagnosis')
      const permissions = documentedAclRules([family], 'app:*').filter((right) => !right.startsWith('&'))
      const holdfast = await holdfastOf(fixture, variant, permissions)
      const lock = holdfast[family](NAME)
      const lease = await lock.acquire()
      // This waiter can detect the release only by polling.
      const waiting = (await holdfastOf(fixture, variant, permissions))[family](NAME).acquire()
      await eventually(
        () => diagnoses.some(({ kind }) => kind === 'subscribe-failed'),
        'the subscription is refused',
      )
      expect(await lease.release()).toBe('released')
      expect((await waiting).held).toBe(true)
      expect(diagnoses.map(({ lock: name, kind }) => [name, kind])).toEqual([
        [NAME, 'subscribe-failed'],
        [NAME, 'unannounced'],
      ])
      expect(await lock.forceRelease()).toBe(true)
      expect(await fixture.command('EXISTS', NAME)).toBe(0)
    },
  )
})
