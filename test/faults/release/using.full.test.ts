/** `using` and `await using` when the attempt fails, the callback throws or the lease is lost. */
import { expect, test } from 'vitest'
import { LeaseLostError, type Lease } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import { Gate, openFixture } from '../support/fixture.ts'
import { IDLE, OTHER_OWNER, ttl, untilCompensated, SHORT_LEASE_MS } from '../support/helpers.ts'

simulateEachTest()

const NAME = 'orders:42'
const FAMILIES = ['lock', 'mutex'] as const

test('fault 19: the types of tryAcquire() and tryUsing() require a check that the lock was acquired', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const careless = async (): Promise<unknown> => {
    const maybe = await holdfast.lock(NAME).tryAcquire()
    // @ts-expect-error -- the lease may be null
    return maybe.release()
  }
  await fixture.command('HSET', NAME, OTHER_OWNER, 1)
  await expect(careless()).rejects.toThrow(TypeError)
  const maybe: Lease | null = await holdfast.lock(NAME).tryAcquire()
  expect(await maybe?.release()).toBeUndefined()
  const result = await holdfast.lock(NAME).tryUsing(() => 'done')
  // @ts-expect-error -- there is a value only if the lock was acquired
  expect(result.value).toBeUndefined()
})

test.each(FAMILIES)(
  'fault 19: `await using` with a failed acquire does not release the %s that another owner holds',
  async (family) => {
    await using fixture = await openFixture()
    const lock = fixture.holdfast()[family](NAME)
    const owner = await fixture.holdfast()[family](NAME).acquire({ leaseTime: 60_000 })
    {
      await using lease = await lock.tryAcquire()
      expect(lease).toBeNull()
    }
    await expect(
      (async () => {
        await using lease = await lock.acquire({ waitTime: 0 })
        return lease
      })(),
    ).rejects.toMatchObject({ code: 'HOLDFAST_WAIT_TIMEOUT' })
    await expect(lock.using({ waitTime: 0 }, () => 'in vain')).rejects.toMatchObject({
      code: 'HOLDFAST_WAIT_TIMEOUT',
    })
    expect(await lock.tryUsing(() => 'in vain')).toEqual({ acquired: false })
    expect(owner.held).toBe(true)
    expect(await ttl(fixture, NAME)).toBeGreaterThan(59_000)
    expect(await owner.release()).toBe('released')
  },
)

test('fault 19: `await using` releases the lock, and does not throw if the lock was lost', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast().lock(NAME)
  {
    await using lease = await lock.acquire()
    expect(await fixture.command('HKEYS', NAME)).toEqual([lease.owner])
  }
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
  {
    await using lease = await lock.acquire()
    expect(lease.held).toBe(true)
    await fixture.command('DEL', NAME)
  }
  const failed = (async () => {
    await using lease = await lock.acquire()
    expect(lease.held).toBe(true)
    await fixture.command('DEL', NAME)
    throw new Error('the work failed')
  })()
  await expect(failed).rejects.toThrow('the work failed')
})

test.each(FAMILIES)(
  "fault 26: a %s is still released if the caller's signal aborts while it is held",
  async (family) => {
    await using fixture = await openFixture()
    const holdfast = fixture.holdfast()
    const controller = new AbortController()
    const { signal } = controller
    const reason = new Error('the request went away')
    const work = holdfast[family](NAME).using({ signal }, async (lease) => {
      controller.abort(reason)
      // The signal cancels only the wait, never the hold.
      expect(lease.held).toBe(true)
      expect(lease.signal.aborted).toBe(false)
      expect(await fixture.command('EXISTS', NAME)).toBe(1)
      signal.throwIfAborted()
    })
    await expect(work).rejects.toBe(reason)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)

    const other = new AbortController()
    const lease = await holdfast[family](NAME).acquire({ signal: other.signal })
    other.abort(reason)
    expect(await lease.release()).toBe('released')
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
    expect(holdfast.stats()).toEqual(IDLE)
  },
)

test("fault 27: using() keeps the callback's error or value when the release times out", async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ commandTimeout: 200 })
  const error = new Error('the work failed')
  const outcomes = fixture.record('holdfast:release')
  const failing = holdfast.lock(NAME).using(() => {
    fixture.server.pause()
    throw error
  })
  await expect(failing).rejects.toBe(error)
  fixture.server.resume()
  await untilCompensated(holdfast)
  // The return value survives a failed release too.
  const working = holdfast.mutex('another').using(() => {
    fixture.server.pause()
    return 'a value'
  })
  expect(await working).toBe('a value')
  expect(outcomes.map(({ outcome }) => outcome)).toEqual(['unknown', 'unknown'])
  fixture.server.resume()
  await untilCompensated(holdfast)
  expect(await fixture.command('EXISTS', NAME, 'another')).toBe(0)
})

test('fault 27: after the lease is lost, using() rejects with LeaseLostError unless the callback threw its own error', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }).lock(NAME)
  const error = new Error('the work failed')
  const untilLost = async (lease: Lease): Promise<void> => {
    await fixture.command('DEL', NAME)
    await eventually(() => lease.signal.aborted, 'the loss is reported')
  }
  const failing = lock.using(async (lease) => {
    await untilLost(lease)
    throw error
  })
  await expect(failing).rejects.toBe(error)

  // A callback that succeeds without the lock causes an error that carries its return value.
  const working = lock.using(async (lease) => {
    await untilLost(lease)
    return 'a value'
  })
  await expect(working).rejects.toMatchObject({ reason: 'stolen', value: 'a value', lock: NAME })
  await expect(working).rejects.toThrow(LeaseLostError)
})

test('fault 27: using() waits for the callback to finish after the lease is lost', async () => {
  await using fixture = await openFixture()
  const lock = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }).lock(NAME)
  const over = new Gate()
  const lost = fixture.record('holdfast:lost')
  let ended = false
  const working = lock.using(async (lease) => {
    expect(lease.held).toBe(true)
    await over.opened
    ended = true
  })
  const failed = working.catch(() => ended)
  await eventually(
    async () => (await fixture.command('DEL', NAME)) === 0 && lost.length > 0,
    'the lease is lost',
  )
  over.open()
  expect(await failed).toBe(true)
})
