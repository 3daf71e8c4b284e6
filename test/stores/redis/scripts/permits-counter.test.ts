/** The scripts that set and change a permit semaphore's counter, up to the largest safe integers. */
import { describe, expect, test } from 'vitest'
import { text } from '../../../compat/imitation/snapshot.ts'
import {
  setUpPermitServer,
  A,
  B,
  C,
  D,
  RECORD_KEY,
  MAX_COUNT,
  COUNTER,
  OPTION_KEY,
  FUTURE_MS,
  acquire,
  addPermits,
  count,
  releaseByIds,
  connection,
  recorder,
  release,
  seed,
  set,
  published,
  trySet,
} from './permits-fixture.ts'

setUpPermitServer()

describe('the scripts that change the permit counter', () => {
  const recorded = (value = 'set') => ({ [RECORD_KEY]: text(value, 60_000) })

  test('`try-set` initialises the counter and publishes once, and gives a duplicate request the same reply', async () => {
    const first = await trySet(5)
    expect(first).toEqual({
      reply: { outcome: 'set' },
      keys: { [COUNTER]: text(5, 'none'), ...recorded() },
      messages: published(5),
    })
    expect(await trySet(5)).toEqual({ ...first, messages: [] })
    await connection.command('DEL', RECORD_KEY)
    expect(await trySet(7)).toEqual({
      reply: { outcome: 'exists' },
      keys: { [COUNTER]: text(5, 'none'), ...recorded('exists') },
      messages: [],
    })
  })

  test('`set` stores the requested total minus the permits that are currently held', async () => {
    expect(await set(5)).toMatchObject({ keys: { [COUNTER]: text(5, 'none') }, messages: published(5) })
    await recorder.clear()
    await seed(1, { [A]: FUTURE_MS, [B]: 1_000 })
    expect(await set(3)).toMatchObject({ keys: { [COUNTER]: text(1, 'none') }, messages: [] })
    await connection.command('DEL', RECORD_KEY)
    expect(await set(1)).toMatchObject({
      reply: { outcome: 'set' },
      keys: { [COUNTER]: text(-1, 'none'), ...recorded() },
      messages: published(1),
    })
    // A late duplicate must not undo a later change.
    await connection.command('SET', COUNTER, 8)
    expect(await set(1)).toMatchObject({ keys: { [COUNTER]: text(8, 'none') }, messages: [] })
  })

  test('`set` writes an idempotency record even if the total is unchanged, so a late duplicate is ignored', async () => {
    await seed(5)
    expect(await set(5)).toEqual({
      reply: { outcome: 'set' },
      keys: { [COUNTER]: text(5, 'none'), [OPTION_KEY]: text('set', 'none'), ...recorded() },
      messages: [],
    })
    await connection.command('SET', COUNTER, 2)
    expect((await set(5)).keys[COUNTER]).toEqual(text(2, 'none'))
  })

  test('`try-set` returns `exists` again to a duplicate request even after the counter was deleted', async () => {
    await seed(5)
    expect((await trySet(3)).keys).toEqual({ [COUNTER]: text(5, 'none'), ...recorded('exists') })
    await connection.command('DEL', COUNTER)
    expect(await trySet(3)).toEqual({ reply: { outcome: 'exists' }, keys: recorded('exists'), messages: [] })
  })

  test.each([
    ['available permits', MAX_COUNT, 0, 1],
    ['available plus outstanding permits', MAX_COUNT - 1, 1, 1],
    ['a negative counter', 1 - MAX_COUNT, 0, -2],
  ])(
    '`add` returns `overflow` and changes nothing if %s would leave the safe integer range',
    async (_what, available, out, change) => {
      await seed(available, Object.fromEntries([A, B].slice(0, out).map((id) => [id, FUTURE_MS])))
      expect(await addPermits(change)).toMatchObject({
        reply: { outcome: 'overflow' },
        keys: { [COUNTER]: text(available, 'none'), ...recorded('overflow') },
        messages: [],
      })
      await connection.command('SET', COUNTER, 0)
      expect(await addPermits(change)).toMatchObject({
        reply: { outcome: 'overflow' },
        keys: { [COUNTER]: text(0, 'none') },
      })
    },
  )

  test('count permits exactly up to 2^53 - 1', async () => {
    await trySet(MAX_COUNT)
    expect((await acquire([A, B])).reply).toMatchObject({ left: String(MAX_COUNT - 2) })
    expect((await count()).reply).toMatchObject({ available: String(MAX_COUNT - 2) })
    await connection.command('DEL', RECORD_KEY)
    expect((await set(MAX_COUNT - 1)).keys[COUNTER]).toEqual(text(MAX_COUNT - 3, 'none'))
    await release([A, B])
    expect((await count()).reply).toMatchObject({ available: String(MAX_COUNT - 1) })
    await recorder.clear()
    await seed(-MAX_COUNT)
    expect((await set(MAX_COUNT)).keys[COUNTER]).toEqual(text(MAX_COUNT, 'none'))
  })

  test('cap the counter at 2^53 - 1 when permits are returned', async () => {
    await seed(MAX_COUNT, { [A]: FUTURE_MS, [B]: FUTURE_MS, [C]: 1_000 })
    expect((await release([A])).keys[COUNTER]).toEqual(text(MAX_COUNT, 'none'))
    expect((await releaseByIds([B], { nowMs: 0 })).keys[COUNTER]).toEqual(text(MAX_COUNT, 'none'))
    expect((await count()).reply).toMatchObject({ available: String(MAX_COUNT), acquired: 0 })
    expect((await acquire([D])).reply).toMatchObject({ outcome: 'granted', left: String(MAX_COUNT - 1) })
  })

  test("`set` and `add` keep the counter's TTL", async () => {
    await seed(1)
    await connection.command('PEXPIRE', COUNTER, 60_000)
    const before = await connection.command('PEXPIRETIME', COUNTER)
    await set(4)
    await connection.command('DEL', RECORD_KEY)
    expect((await addPermits(2)).keys[COUNTER]).toMatchObject({ value: '6' })
    expect(await connection.command('PEXPIRETIME', COUNTER)).toBe(before)
  })

  test('`add` publishes an increase but not a decrease, and ignores a duplicate request', async () => {
    await seed(1, { [A]: FUTURE_MS })
    const first = await addPermits(4)
    expect(first).toMatchObject({
      reply: { outcome: 'set' },
      keys: { [COUNTER]: text(5, 'none'), ...recorded() },
      messages: published(4),
    })
    expect(await addPermits(4)).toEqual({ ...first, messages: [] })
    await connection.command('DEL', RECORD_KEY)
    expect(await addPermits(-7)).toMatchObject({ keys: { [COUNTER]: text(-2, 'none') }, messages: [] })
  })

  test.each([
    [-1, 4],
    [10, 14],
  ])(
    "`add` initialises a missing counter from the caller's configured total (%i) before adding permits",
    async (total, sum) => {
      expect((await addPermits(4, total)).keys).toMatchObject({ [COUNTER]: text(sum, 'none') })
    },
  )
})
