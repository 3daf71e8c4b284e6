import { afterAll, afterEach, describe, expect, test, vi } from 'vitest'
import type { Operation } from '../../../src/engine/operations.ts'
import { FREE } from '../../../src/engine/model/state.ts'
import type { Change, WatchKeys, WatchOptions } from '../../../src/index.ts'
import { WatchImpl } from '../../../src/watch/watch.ts'
import { resolveWatchKeys, resolveWatchOptions } from '../../../src/watch/watch-options.ts'
import { Gate } from '../../contract/concurrency.ts'
import {
  noConnection,
  runtimeFixture,
  trackPromise,
  unavailable,
  type Interceptor,
  type RuntimeFixture,
} from '../../support/intercepting-engine.ts'
import { replyWith } from '../../support/interceptors.ts'

/** Starts a watch on an engine whose replies the test controls. */
async function startWatch(keys: WatchKeys, options: WatchOptions = {}) {
  const { runtime, engine, clock, store }: RuntimeFixture = runtimeFixture()
  const changes: string[] = []
  const onAny = ({ event, key, created }: Change): void =>
    void changes.push(`${created ? 'create' : event} ${key}`)
  const watch = new WatchImpl(runtime, {
    keys: resolveWatchKeys(keys),
    options: resolveWatchOptions({ onChange: onAny, onDelete: onAny, onExpire: onAny, ...options }),
    lockName: undefined,
  })
  await clock.advance(0)
  await watch.ready
  const put = (key: string, owner: string, ttlMs = Infinity) => {
    store.write(key, { ...FREE, value: { kind: 'mutex', owner }, expiresAtMs: clock.now() + ttlMs })
  }
  const remove = (key: string) => {
    store.write(key, FREE)
  }
  const snapshotRequests = () => engine.requests.filter(({ op }) => op === 'watch.snapshot')
  return { watch, changes, put, remove, engine, clock, snapshotRequests, runtime }
}

const isSnapshot = ({ op }: Operation): boolean => op === 'watch.snapshot'

describe('a watch', () => {
  test('rereads a key that was written while a snapshot was in flight', async () => {
    const { changes, put, engine, clock } = await startWatch('a')
    // Let the minimum gap after the first snapshot pass.
    await clock.advance(50)
    const door = new Gate()
    engine.interceptor = async (operation, run) => {
      const reply = await run()
      if (isSnapshot(operation)) await door.opened
      return reply
    }
    put('a', 'one')
    await clock.advance(0)
    put('a', 'two')
    await clock.advance(0)
    expect(changes).toEqual([])
    door.open()
    await clock.advance(50)
    expect(changes).toEqual(['create a', 'change a'])
  })

  test('requests the remaining keys if the engine returns a partial snapshot', async () => {
    const keys = ['a', 'b', 'c']
    const { changes, put, engine, clock } = await startWatch(keys, { notifications: 'off' })
    engine.interceptor = async (operation, run) => {
      const reply = await run()
      return isSnapshot(operation)
        ? { snapshots: (reply as { snapshots: unknown[] }).snapshots.slice(0, 2) }
        : reply
    }
    for (const key of keys) put(key, 'one')
    await clock.advance(1_000)
    expect(changes).toEqual(['create a', 'create b', 'create c'])
  })

  test('keeps the notifications that it received before a snapshot failed', async () => {
    const errors: unknown[] = []
    const { changes, put, remove, engine, clock } = await startWatch('a', {
      onError: (error) => errors.push(error),
    })
    put('a', 'one')
    await clock.advance(50)
    engine.interceptor = (operation, run) => (isSnapshot(operation) ? unavailable('not-applied') : run())
    remove('a')
    put('a', 'one')
    await clock.advance(3_000)
    expect(errors).toHaveLength(1)
    engine.interceptor = (_operation, run) => run()
    await clock.advance(1_000)
    expect(changes).toEqual(['create a', 'delete a', 'create a'])
  })

  test('rereads a key once, when its TTL runs out', async () => {
    const { watch, changes, put, clock, snapshotRequests } = await startWatch('a', { interval: 3_600_000 })
    put('a', 'one', 5_000)
    await clock.advance(4_990)
    expect(changes).toEqual(['create a'])
    const before = snapshotRequests().length
    await clock.advance(20)
    expect(changes).toEqual(['create a', 'expire a'])
    expect(snapshotRequests().length - before).toBe(1)
    await watch.close()
  })

  test('polls once per interval without keyspace notifications, and once per ten intervals with them', async () => {
    const polling = await startWatch(['a', 'b'], { interval: 100, notifications: 'off' })
    const notified = await startWatch(['a', 'b'], { interval: 100 })
    for (const { clock, snapshotRequests, count } of [
      { ...polling, count: 20 },
      { ...notified, count: 2 },
    ]) {
      const before = snapshotRequests().length
      await clock.advance(2_000)
      expect(snapshotRequests().length - before).toBe(count)
    }
  })

  test('falls back to polling for ten intervals after detecting a change for which no notification arrived', async () => {
    const { watch, changes, engine, clock, snapshotRequests } = await startWatch('a', { interval: 100 })
    engine.interceptor = async (operation, run) =>
      isSnapshot(operation)
        ? { snapshots: [{ type: 'string', fingerprint: 'unnotified', exact: true, ttlMs: -1 }] }
        : run()
    await clock.advance(1_000)
    expect(changes).toEqual(['create a'])
    expect(watch.mode).toBe('polling')
    const before = snapshotRequests().length
    await clock.advance(500)
    expect(snapshotRequests().length - before).toBe(5)
    await clock.advance(500)
    expect(watch.mode).toBe('notifications')
  })

  test('sends no commands after close(), whether the engine is healthy, stuck or failing', async () => {
    for (const direction of ['healthy', 'stuck', 'failing'] as const) {
      const { watch, engine, clock, put } = await startWatch('a', { interval: 100, onError: () => undefined })
      put('a', 'one')
      engine.interceptor = (_operation, run) => {
        if (direction === 'healthy') return run()
        return direction === 'stuck' ? new Promise(() => undefined) : unavailable('unknown')
      }
      await clock.advance(1_050)
      const asked = engine.requests.length
      const closing = watch.close()
      await clock.advance(0)
      await closing
      await clock.advance(60_000)
      expect(engine.requests.length, direction).toBe(asked)
    }
  })
})

describe('errors in watch callbacks', () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined)
  afterEach(() => warnings.mockClear())
  afterAll(() => {
    warnings.mockRestore()
  })

  test('cause one process warning per watch if there is no onError', async () => {
    const { put, clock } = await startWatch('a', {
      onChange: () => {
        throw new Error('no')
      },
    })
    for (const value of ['one', 'two', 'three']) {
      put('a', value)
      await clock.advance(100)
    }
    expect(warnings).toHaveBeenCalledTimes(1)
    expect(warnings).toHaveBeenCalledWith(
      "The watch of 'a': a callback for 'a' failed: no",
      expect.objectContaining({ code: 'HOLDFAST_WATCH' }),
    )
  })

  test('cause one warning if onError also fails, and do not end the watch', async () => {
    let calls = 0
    const { put, clock } = await startWatch('a', {
      onChange: () => {
        calls += 1
        throw new Error('no')
      },
      onError: [
        () => {
          throw new Error('neither')
        },
        () => Promise.reject(new Error('nor')),
      ],
    })
    for (const value of ['one', 'two']) {
      put('a', value)
      await clock.advance(100)
    }
    expect(calls).toBe(2)
    expect(warnings).toHaveBeenCalledTimes(1)
    expect(warnings.mock.calls[0]?.[0]).toContain('onError itself failed: Error: neither')
  })
})

test('off() removes one registration of a callback, and ignores a callback that is not registered', async () => {
  const { watch, changes, put, clock } = await startWatch('a', { keepAlive: false })
  const callback = vi.fn<() => void>()
  watch.on('change', callback).on('change', callback).off('change', callback)
  watch.off('change', () => undefined)
  put('a', 'one')
  await clock.advance(1_000)
  expect(changes).toEqual(['create a'])
  expect(callback).toHaveBeenCalledTimes(1)
})

describe('a watch under a lock', () => {
  /** Starts a watch of `a` under the lock `x`. The interceptor applies to one operation until `restore()`. */
  async function startUnderLock(name: Operation['op'], interceptor: Interceptor) {
    const { runtime, engine, clock, store, lock } = runtimeFixture()
    engine.interceptor = (operation, run, delivery) =>
      operation.op === name ? interceptor(operation, run, delivery) : run()
    const errors: unknown[] = []
    const changes: string[] = []
    const watch = new WatchImpl(runtime, {
      keys: ['a'],
      options: resolveWatchOptions({
        under: lock(),
        onChange: ({ key }) => void changes.push(key),
        onError: (error) => void errors.push(error),
      }),
      lockName: 'x',
    })
    const ready = trackPromise(watch.ready)
    await clock.advance(0)
    const restore = async () => {
      engine.interceptor = (_operation, run) => run()
      await clock.advance(1_000)
    }
    const change = async () => {
      store.write('a', { ...FREE, value: { kind: 'mutex', owner: 'one' }, expiresAtMs: Infinity })
      await clock.advance(1_000)
    }
    return { watch, ready, errors, changes, restore, change, clock, lock }
  }

  const wrongType = replyWith({ outcome: 'wrongType', key: 'checkpoints' })

  test('reports that it cannot acquire the lock, and tries again', async () => {
    const { errors, changes, restore, change } = await startUnderLock('lock.acquire', wrongType)
    expect(errors).toMatchObject([{ code: 'HOLDFAST_WRONG_TYPE', lock: 'x' }])
    await restore()
    await change()
    expect(changes).toEqual(['a'])
  })

  test('reports unreadable checkpoints once, and starts when it can read them', async () => {
    const { ready, errors, restore, clock } = await startUnderLock('watch.readCheckpoints', wrongType)
    await clock.advance(5_000)
    expect(errors).toMatchObject([{ code: 'HOLDFAST_WRONG_TYPE', key: 'checkpoints' }])
    expect(ready.settled).toBe(false)
    await restore()
    expect(ready).toEqual({ settled: true, value: undefined })
  })

  test('reports a malformed checkpoint, and releases the lock when it is closed', async () => {
    const malformed = replyWith({ outcome: 'read', checkpoints: new Map([['keys a', 'nonsense']]) })
    const { watch, errors, lock } = await startUnderLock('watch.readCheckpoints', malformed)
    expect(String(errors)).toContain('malformed checkpoint: nonsense')
    expect(await lock().isLocked()).toBe(true)
    await watch.close()
    expect(await lock().isLocked()).toBe(false)
  })

  test('reports that it cannot save its checkpoints, and still delivers changes', async () => {
    const { ready, errors, changes, change } = await startUnderLock('watch.writeCheckpoints', wrongType)
    expect(errors).toMatchObject([{ code: 'HOLDFAST_WRONG_TYPE', key: 'checkpoints' }])
    expect(ready).toEqual({ settled: true, value: undefined })
    await change()
    expect(changes).toEqual(['a'])
  })

  test('reports no error if it is closed while it waits for the lock', async () => {
    const { watch, errors, clock } = await startUnderLock('lock.acquire', noConnection)
    await watch.close()
    await clock.advance(10_000)
    expect(errors).toEqual([])
  })
})
