/** The scripts that set and change a permit semaphore's counter, up to the largest safe integers. */
import { describe, expect, test } from 'vitest'
import { text } from '../../../compat/imitation/snapshot.js'
import {
  onPermitServer,
  A,
  B,
  C,
  D,
  MARK,
  MOST,
  N,
  T,
  acquire,
  addPermits,
  count,
  give,
  link,
  recorder,
  release,
  seed,
  set,
  told,
  trySet,
} from './permits-fixture.js'

onPermitServer()

describe('the scripts that change the permit counter', () => {
  const marked = (note = 'set') => ({ [MARK]: text(note, 60_000) })

  test('try-set initialises the counter and publishes once, and repeats its reply to a duplicate', async () => {
    const first = await trySet(5)
    expect(first).toEqual({
      reply: { outcome: 'set' },
      keys: { [N]: text(5, 'none'), ...marked() },
      messages: told(5),
    })
    expect(await trySet(5)).toEqual({ ...first, messages: [] })
    await link.command('DEL', MARK)
    expect(await trySet(7)).toEqual({
      reply: { outcome: 'exists' },
      keys: { [N]: text(5, 'none'), ...marked('exists') },
      messages: [],
    })
  })

  test('set subtracts outstanding permits from the requested total', async () => {
    expect(await set(5)).toMatchObject({ keys: { [N]: text(5, 'none') }, messages: told(5) })
    await recorder.clear()
    await seed(1, { [A]: T, [B]: 1_000 })
    expect(await set(3)).toMatchObject({ keys: { [N]: text(1, 'none') }, messages: [] })
    await link.command('DEL', MARK)
    expect(await set(1)).toMatchObject({
      reply: { outcome: 'set' },
      keys: { [N]: text(-1, 'none'), ...marked() },
      messages: told(1),
    })
    // A late duplicate must not undo a later change.
    await link.command('SET', N, 8)
    expect(await set(1)).toMatchObject({ keys: { [N]: text(8, 'none') }, messages: [] })
  })

  test('set writes an idempotency record even if the total is unchanged, so a late duplicate is ignored', async () => {
    await seed(5)
    expect(await set(5)).toEqual({
      reply: { outcome: 'set' },
      keys: { [N]: text(5, 'none'), ...marked() },
      messages: [],
    })
    await link.command('SET', N, 2)
    expect((await set(5)).keys[N]).toEqual(text(2, 'none'))
  })

  test('try-set repeats `exists` to a duplicate even after the counter was deleted', async () => {
    await seed(5)
    expect((await trySet(3)).keys).toEqual({ [N]: text(5, 'none'), ...marked('exists') })
    await link.command('DEL', N)
    expect(await trySet(3)).toEqual({ reply: { outcome: 'exists' }, keys: marked('exists'), messages: [] })
  })

  test.each([
    ['available permits', MOST, 0, 1],
    ['available plus outstanding permits', MOST - 1, 1, 1],
    ['a negative counter', 1 - MOST, 0, -2],
  ])(
    'add returns `overflow` and changes nothing if %s would leave the safe integer range',
    async (_what, available, out, change) => {
      await seed(available, Object.fromEntries([A, B].slice(0, out).map((id) => [id, T])))
      expect(await addPermits(change)).toMatchObject({
        reply: { outcome: 'overflow' },
        keys: { [N]: text(available, 'none'), ...marked('overflow') },
        messages: [],
      })
      await link.command('SET', N, 0)
      expect(await addPermits(change)).toMatchObject({
        reply: { outcome: 'overflow' },
        keys: { [N]: text(0, 'none') },
      })
    },
  )

  test('count exactly up to 2^53 - 1', async () => {
    await trySet(MOST)
    expect((await acquire([A, B])).reply).toMatchObject({ left: String(MOST - 2) })
    expect((await count()).reply).toMatchObject({ available: String(MOST - 2) })
    await link.command('DEL', MARK)
    expect((await set(MOST - 1)).keys[N]).toEqual(text(MOST - 3, 'none'))
    await release([A, B])
    expect((await count()).reply).toMatchObject({ available: String(MOST - 1) })
    await recorder.clear()
    await seed(-MOST)
    expect((await set(MOST)).keys[N]).toEqual(text(MOST, 'none'))
  })

  test('cap the counter at 2^53 - 1 when permits are returned', async () => {
    await seed(MOST, { [A]: T, [B]: T, [C]: 1_000 })
    expect((await release([A])).keys[N]).toEqual(text(MOST, 'none'))
    expect((await give([B], { nowMs: 0 })).keys[N]).toEqual(text(MOST, 'none'))
    expect((await count()).reply).toMatchObject({ available: String(MOST), acquired: 0 })
    expect((await acquire([D])).reply).toMatchObject({ outcome: 'granted', left: String(MOST - 1) })
  })

  test("set and add keep the counter's TTL", async () => {
    await seed(1)
    await link.command('PEXPIRE', N, 60_000)
    const before = await link.command('PEXPIRETIME', N)
    await set(4)
    await link.command('DEL', MARK)
    expect((await addPermits(2)).keys[N]).toMatchObject({ value: '6' })
    expect(await link.command('PEXPIRETIME', N)).toBe(before)
  })

  test('add publishes an increase but not a decrease, and ignores a duplicate', async () => {
    await seed(1, { [A]: T })
    const first = await addPermits(4)
    expect(first).toMatchObject({
      reply: { outcome: 'set' },
      keys: { [N]: text(5, 'none'), ...marked() },
      messages: told(4),
    })
    expect(await addPermits(4)).toEqual({ ...first, messages: [] })
    await link.command('DEL', MARK)
    expect(await addPermits(-7)).toMatchObject({ keys: { [N]: text(-2, 'none') }, messages: [] })
  })

  test.each([
    [-1, 4],
    [10, 14],
  ])("add starts a missing counter from the caller's configured total (%i)", async (total, sum) => {
    expect((await addPermits(4, total)).keys).toMatchObject({ [N]: text(sum, 'none') })
  })
})
