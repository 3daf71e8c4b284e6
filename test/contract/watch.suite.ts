import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Change, Holdfast, Watch, WatchKeys, WatchMode, WatchOptions } from '../../src/index.ts'
import { collectEvents } from './events.ts'
import { Gate } from './concurrency.ts'
import { watchInput } from './watch-input.suite.ts'
import { watchUnder } from './watch-under-lock.suite.ts'
import { SHORT_TTL_MS, addCleanup, type Harness } from './harness.ts'

/** Records the changes and errors that a watch reports. */
export class ChangeLog {
  readonly lines: string[] = []
  readonly changes: Change[] = []
  readonly errors: unknown[] = []

  readonly onAny = (change: Change): void => {
    this.changes.push(change)
    this.lines.push(`${change.created ? 'create' : change.event} ${change.key}`)
  }

  /** The watch options that write to this log. */
  readonly callbacks: WatchOptions = {
    onChange: this.onAny,
    onDelete: this.onAny,
    onExpire: this.onAny,
    onError: (error) => this.errors.push(error),
  }
}

/** A watch and the log of its changes. */
export interface LoggedWatch {
  readonly watch: Watch
  readonly log: ChangeLog
}

/** Helpers for testing watches in one mode. */
export class WatchFixture {
  readonly harness: Harness
  readonly mode: WatchMode

  constructor(harness: Harness, mode: WatchMode) {
    this.harness = harness
    this.mode = mode
  }

  /** The options that select the mode, with a short interval. */
  get options(): WatchOptions {
    const polls = this.mode === 'polling'
    return { interval: 50, ...(polls && this.harness.env.server === undefined && { notifications: 'off' }) }
  }

  /** Starts a watch, by default on a new Holdfast, and waits for its first snapshot. */
  async watch(keys: WatchKeys, options: WatchOptions = {}, holdfast?: Holdfast): Promise<LoggedWatch> {
    const log = new ChangeLog()
    const on = holdfast ?? (await this.harness.env.holdfast())
    const watch = on.watch(keys, { ...this.options, ...log.callbacks, ...options })
    addCleanup(() => this.harness.env.settled(watch.close()))
    await this.harness.env.settled(watch.ready)
    return { watch, log }
  }

  /** Writes a string value, as another program would. */
  async put(key: string, value: string, ttlMs = 3_600_000): Promise<void> {
    const { env } = this.harness
    if (env.server === undefined) await env.steal(key, value, { kind: 'mutex', ttlMs })
    else await env.server.command('SET', key, value, 'PX', ttlMs)
  }

  /** Waits for as many log lines as expected, then asserts that they match. */
  async expectLog({ lines }: ChangeLog, ...expected: readonly string[]): Promise<void> {
    await this.harness.env.until(
      () => lines.length >= expected.length,
      `${expected.join()}, not ${lines.join()}`,
    )
    expect(lines).toEqual(expected)
  }

  /**
   * Changes a watched key and waits for its report, which proves that a snapshot includes all earlier writes.
   */
  async untilSnapshot(log: ChangeLog, watchedKey: string): Promise<void> {
    const before = log.lines.length
    await this.put(watchedKey, `look ${String(this.harness.env.now())}`)
    await this.harness.env.until(() => log.lines.length > before, 'the watch has taken a snapshot')
  }
}

/** Declares the contract of `watch`, with notifications and with polling. */
export function watchSuite(harness: Harness): void {
  // A cluster node sends notifications only for its own keys, so watches always poll there.
  const modes = harness.cluster ? (['polling'] as const) : (['notifications', 'polling'] as const)
  describe.each(modes)('watch using %s', (mode) => {
    const fixture = new WatchFixture(harness, mode)
    const configure = async (flags: string) =>
      harness.env.server?.onAllPrimaries('CONFIG', 'SET', 'notify-keyspace-events', flags)
    beforeEach(() => configure(mode === 'notifications' ? 'KEA' : ''))
    afterEach(() => configure(''))
    reporting(fixture)
    if (harness.cluster) noPatterns(fixture)
    else patterns(fixture)
    callbacks(fixture)
    iterating(fixture)
    termination(fixture)
    watchUnder(fixture)
  })
  describe('watch', () => {
    watchInput(harness)
  })
}

function reporting(fixture: WatchFixture): void {
  const { harness, mode } = fixture

  if (mode === 'notifications')
    test('a notification wakes a watch before its next poll', async () => {
      const key = harness.uniqueName()
      const { log } = await fixture.watch(key, { interval: 3_600_000 })
      await fixture.put(key, 'one')
      await fixture.expectLog(log, `create ${key}`)
      await harness.env.remove(key)
      await fixture.expectLog(log, `create ${key}`, `delete ${key}`)
    })

  harness.timed('a watch reports changed, deleted, created and expired keys', async () => {
    const key = harness.uniqueName()
    await fixture.put(key, 'one')
    const { watch, log } = await fixture.watch(key)
    expect(watch.mode).toBe(mode)
    await fixture.put(key, 'two')
    await fixture.expectLog(log, `change ${key}`)
    await harness.env.remove(key)
    await fixture.expectLog(log, `change ${key}`, `delete ${key}`)
    await fixture.put(key, 'three', 1_000)
    await fixture.expectLog(log, `change ${key}`, `delete ${key}`, `create ${key}`)
    await fixture.expectLog(log, `change ${key}`, `delete ${key}`, `create ${key}`, `expire ${key}`)
    expect(log.errors).toEqual([])
    expect(log.changes).toMatchObject([
      { event: 'change', created: false, type: 'string', sampled: false, merged: 0 },
      { event: 'delete', created: false, type: 'string', ttl: 0 },
      { event: 'change', created: true, type: 'string' },
      { event: 'expire', created: false, type: 'string', ttl: 0 },
    ])
    expect(log.changes[2]?.ttl).toBeGreaterThan(0)
    expect(log.changes[2]?.ttl).toBeLessThanOrEqual(1_000)
  })

  test('a watch ignores rewrites of the same value, TTL changes and unwatched keys', async () => {
    const [key, second, other] = [harness.uniqueName(), harness.uniqueName(), harness.uniqueName()]
    await fixture.put(key, 'one')
    const { log } = await fixture.watch([key, second])
    await harness.env.persist(key)
    await fixture.put(key, 'one')
    await fixture.put(other, 'x')
    await fixture.untilSnapshot(log, second)
    await fixture.untilSnapshot(log, second)
    expect(log.lines).toEqual([`create ${second}`, `change ${second}`])
  })

  test('a watch reports a change to a non-string value', async () => {
    const key = harness.uniqueName()
    await harness.env.writeUnrelatedData(key, 'hash')
    const { log } = await fixture.watch([key, key])
    if (harness.env.server !== undefined) await harness.env.server.command('HSET', key, 'item:42', '4')
    else await harness.env.writeUnrelatedData(key, 'list')
    await fixture.expectLog(log, `change ${key}`)
  })

  test('a watch reports a key deleted long before its expiry as `delete`, not `expire`', async () => {
    const key = harness.uniqueName()
    await fixture.put(key, 'one', 60_000)
    const { log } = await fixture.watch(key)
    await harness.env.remove(key)
    await fixture.expectLog(log, `delete ${key}`)
  })

  harness.timed('a watch accepts a new poll interval while running and rejects an invalid one', async () => {
    const key = harness.uniqueName()
    const { watch, log } = await fixture.watch(key, { interval: 3_600_000 })
    expect(watch.interval).toBe(3_600_000)
    if (mode === 'notifications') {
      // In this mode a write would be reported immediately, so there is no delay to assert.
      await harness.env.remove(key)
    } else {
      await fixture.put(key, 'one')
      await harness.env.advance(100)
      expect(log.lines).toEqual([])
    }
    watch.interval = 20
    expect(watch.interval).toBe(20)
    await harness.env.advance(100)
    await fixture.put(key, 'two')
    await harness.env.until(() => log.lines.length > 0, 'the change is reported')
    expect(() => (watch.interval = 9)).toThrow(RangeError)
    expect(() => (watch.interval = NaN)).toThrow(TypeError)
    expect(watch.interval).toBe(20)
  })

  harness.timed("a watch reports a lock's acquire and release but not its renewals", async () => {
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast({ lockWatchdogTimeout: SHORT_TTL_MS })
    const { log } = await fixture.watch(name, {}, holdfast)
    const lease = await holdfast.lock(name).acquire()
    await fixture.expectLog(log, `create ${name}`)
    await harness.env.advance(SHORT_TTL_MS / 2)
    await harness.env.settled(lease.release())
    await fixture.expectLog(log, `create ${name}`, `delete ${name}`)
  })

  test('a watch publishes the watch-polling diagnostic event only when it falls back to polling', async () => {
    const key = harness.uniqueName()
    const diagnoses = collectEvents('holdfast:diagnosis', `'${key}'`)
    await fixture.watch(key, mode === 'polling' ? { notifications: 'auto' } : {})
    const polls = mode === 'polling' && harness.env.server !== undefined
    expect(diagnoses.map(({ kind }) => kind)).toEqual(polls ? ['watch-polling'] : [])
  })
}

function patterns(fixture: WatchFixture): void {
  const { harness } = fixture

  harness.timed('a watch reports all keys that match a pattern, including keys created later', async () => {
    const base = harness.uniqueName()
    await fixture.put(`${base}:a`, 'one')
    await fixture.put(`${base}:b1`, 'one')
    const { log } = await fixture.watch({ pattern: `${base}:[ac]*` })
    await fixture.put(`${base}:b2`, 'one')
    await fixture.put(`${base}:c`, 'one')
    await fixture.expectLog(log, `create ${base}:c`)
    await fixture.put(`${base}:a`, 'two')
    await fixture.expectLog(log, `create ${base}:c`, `change ${base}:a`)
    await harness.env.remove(`${base}:c`)
    await fixture.expectLog(log, `create ${base}:c`, `change ${base}:a`, `delete ${base}:c`)
    await fixture.put(`${base}:c`, 'three', 1_000)
    await harness.env.until(() => log.lines.at(-1) === `expire ${base}:c`, 'the key expires')
    expect(log.lines.slice(3)).toEqual([`create ${base}:c`, `expire ${base}:c`])
  })

  test('a watch reports changes to 300 keys, by name and by pattern', async () => {
    const base = harness.uniqueName()
    const keys = Array.from({ length: 300 }, (_, i) => `${base}:${String(i)}`)
    await Promise.all(keys.map((key) => fixture.put(key, 'one')))
    const byName = await fixture.watch(keys)
    const byPattern = await fixture.watch({ pattern: `${base}:*` })
    await Promise.all(keys.map((key) => fixture.put(key, 'two')))
    for (const { log } of [byName, byPattern]) {
      await harness.env.until(() => log.lines.length >= 300, 'all changes are reported')
      expect(log.lines.sort()).toEqual(keys.map((key) => `change ${key}`).sort())
    }
  })
}

function noPatterns({ harness }: WatchFixture): void {
  test('a watch rejects patterns on a cluster', async () => {
    const holdfast = await harness.env.holdfast()
    expect(() => holdfast.watch({ pattern: `${harness.uniqueName()}:*` })).toThrow(
      /cannot be watched in a cluster/,
    )
  })
}

function callbacks(fixture: WatchFixture): void {
  const { harness } = fixture

  test('a watch calls callbacks in order and passes their errors to onError', async () => {
    const key = harness.uniqueName()
    const calls: string[] = []
    const failures: unknown[] = []
    const { watch } = await fixture.watch(key, {
      onChange: [
        () => {
          calls.push('first')
          throw new Error('first')
        },
        async () => {
          calls.push('second')
          await Promise.resolve()
          throw new Error('second')
        },
        () => calls.push('third'),
      ],
      onError: (error, change) => failures.push([(error as Error).message, change?.key]),
    })
    const fourth = (): void => void calls.push('fourth')
    expect(watch.on('change', fourth)).toBe(watch)
    await fixture.put(key, 'one')
    await harness.env.until(() => calls.length === 4 && failures.length === 2, 'all callbacks have run')
    expect(calls).toEqual(['first', 'second', 'third', 'fourth'])
    expect(failures).toEqual([
      ['first', key],
      ['second', key],
    ])
    expect(watch.off('change', fourth)).toBe(watch)
    await fixture.put(key, 'two')
    await harness.env.until(() => calls.length === 7 && failures.length === 4, 'the callbacks have run again')
    expect(calls.slice(4)).toEqual(['first', 'second', 'third'])
  })

  test('a slow watch callback delays only later changes of the same key', async () => {
    const [slow, quick] = [harness.uniqueName(), harness.uniqueName()]
    const gate = new Gate()
    const lines: string[] = []
    await fixture.watch([slow, quick], {
      onChange: async ({ key }) => {
        lines.push(`begin ${key}`)
        if (key === slow) await gate.opened
        lines.push(`end ${key}`)
      },
      onDelete: ({ key }) => lines.push(`delete ${key}`),
    })
    await fixture.put(slow, 'one')
    await harness.env.until(() => lines.length === 1, 'the slow callback has started')
    await harness.env.remove(slow)
    await fixture.put(quick, 'one')
    await harness.env.until(() => lines.length === 3, 'the quick callback has finished')
    expect(lines).toEqual([`begin ${slow}`, `begin ${quick}`, `end ${quick}`])
    gate.open()
    await harness.env.until(() => lines.length === 5, 'the slow callback has finished')
    expect(lines.slice(3)).toEqual([`end ${slow}`, `delete ${slow}`])
  })

  test("a watch merges a key's changes when the buffer is full and keeps the latest state", async () => {
    const [key, other] = [harness.uniqueName(), harness.uniqueName()]
    const gate = new Gate()
    const seen: Change[] = []
    let snapshots = 0
    await fixture.watch([key, other], {
      buffer: 1,
      onChange: async (change) => {
        if (change.key === other) {
          snapshots += 1
          return
        }
        seen.push(change)
        await gate.opened
      },
      onDelete: (change) => seen.push(change),
    })
    const untilSnapshot = async (): Promise<void> => {
      const before = snapshots
      await fixture.put(other, `look ${String(before)}`)
      await harness.env.until(() => snapshots > before, 'the watch has taken a snapshot')
    }
    await fixture.put(key, 'one')
    await harness.env.until(() => seen.length === 1, 'the callback has run')
    for (const value of ['two', 'three', 'four']) {
      await fixture.put(key, value)
      await untilSnapshot()
    }
    await harness.env.remove(key)
    await untilSnapshot()
    gate.open()
    await harness.env.until(() => seen.length === 2, 'the callback has run again')
    expect(seen[1]).toMatchObject({ event: 'delete', merged: 3 })
  })
}

function iterating(fixture: WatchFixture): void {
  const { harness } = fixture
  const plain = async (key: WatchKeys, options: WatchOptions = {}): Promise<Watch> => {
    const holdfast = await harness.env.holdfast()
    const watch = holdfast.watch(key, { ...fixture.options, ...options })
    addCleanup(() => harness.env.settled(watch.close()))
    await harness.env.settled(watch.ready)
    return watch
  }

  test('`for await` over a watch yields all changes since the watch started, and leaving the loop ends the watch', async () => {
    const key = harness.uniqueName()
    const watch = await plain(key)
    const log = new ChangeLog()
    // These callbacks show when the watch has seen each change.
    watch.on('change', log.onAny).on('delete', log.onAny)
    await fixture.put(key, 'one')
    await fixture.expectLog(log, `create ${key}`)
    await harness.env.remove(key)
    await fixture.expectLog(log, `create ${key}`, `delete ${key}`)
    watch.off('change', log.onAny).off('delete', log.onAny)
    const events: string[] = []
    const loop = async (): Promise<void> => {
      for await (const { event } of watch) {
        events.push(event)
        if (events.length === 2) break
      }
    }
    await harness.env.settled(loop())
    expect(events).toEqual(['change', 'delete'])
    expect(watch.mode).toBe('ended')
  })

  test('a watch yields the same changes to several iterators, and ends when the last iterator ends', async () => {
    const key = harness.uniqueName()
    const watch = await plain(key)
    const [one, two] = [watch[Symbol.asyncIterator](), watch[Symbol.asyncIterator]()]
    const pending = [one.next(), two.next()]
    await fixture.put(key, 'one')
    for (const answer of await harness.env.settled(Promise.all(pending)))
      expect(answer).toMatchObject({ done: false, value: { key, created: true } })
    await one.return?.()
    expect(watch.mode).not.toBe('ended')
    await two.return?.()
    expect(watch.mode).toBe('ended')
  })
}

function termination(fixture: WatchFixture): void {
  const { harness } = fixture

  harness.timed(
    'closing a watch ends its iterators, stops reporting and waits for running callbacks',
    async () => {
      const key = harness.uniqueName()
      const gate = new Gate()
      const calls: string[] = []
      const { watch } = await fixture.watch(key, {
        onChange: async ({ signal }) => {
          calls.push('begin')
          await gate.opened
          calls.push(`end, aborted: ${String(signal.aborted)}`)
        },
      })
      const next = watch[Symbol.asyncIterator]()
      await fixture.put(key, 'one')
      await harness.env.until(() => calls.length === 1, 'the callback has run')
      await harness.env.settled(next.next())
      const waiting = next.next()
      let closed = false
      const closing = watch.close().then(() => (closed = true))
      expect(await waiting).toEqual({ done: true, value: undefined })
      await fixture.put(key, 'two')
      await harness.env.advance(150)
      expect(closed).toBe(false)
      gate.open()
      await harness.env.settled(closing)
      expect(calls).toEqual(['begin', 'end, aborted: true'])
      await watch.close()
      expect(watch.mode).toBe('ended')
    },
  )

  harness.timed(
    'a watch ends when its signal aborts, and a pending iteration rejects with the reason',
    async () => {
      const key = harness.uniqueName()
      const controller = new AbortController()
      const { watch, log } = await fixture.watch(key, { signal: controller.signal })
      const next = watch[Symbol.asyncIterator]()
      const waiting = next.next()
      const reason = new Error('enough')
      controller.abort(reason)
      await expect(waiting).rejects.toBe(reason)
      expect(await next.next()).toEqual({ done: true, value: undefined })
      expect(watch.mode).toBe('ended')
      await fixture.put(key, 'one')
      await harness.env.advance(150)
      expect(log.lines).toEqual([])
    },
  )

  test('a watch ends with ClosedError when its Holdfast closes', async () => {
    const key = harness.uniqueName()
    const holdfast = await harness.env.holdfast()
    const { watch } = await fixture.watch(key, {}, holdfast)
    const waiting = watch[Symbol.asyncIterator]().next()
    const rejected = expect(waiting).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
    await harness.env.settled(holdfast.close())
    await rejected
    expect(() => holdfast.watch(key)).toThrow(expect.objectContaining({ code: 'HOLDFAST_CLOSED' }) as Error)
  })

  harness.timed('a watch sends nothing if its signal is already aborted', async () => {
    const holdfast = await harness.env.holdfast()
    const before = await harness.env.operationCount()
    const watch = holdfast.watch(harness.uniqueName(), { signal: AbortSignal.abort('why not') })
    await expect(watch.ready).rejects.toBe('why not')
    await expect(watch[Symbol.asyncIterator]().next()).rejects.toBe('why not')
    await harness.env.advance(50)
    expect(await harness.env.operationCount()).toBe(before)
  })
}
