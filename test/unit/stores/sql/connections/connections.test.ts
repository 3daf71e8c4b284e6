/** How Holdfast opens, uses and closes its own SQL connections, tested with a fake driver. */
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.ts'
import { abandon, EngineError, newDelivery } from '../../../../../src/engine/engine.ts'
import type {
  StatementResult,
  SqlConnection,
  SqlDriver,
} from '../../../../../src/stores/sql/connections/driver.ts'
import { Connections } from '../../../../../src/stores/sql/connections/connections.ts'

const TIMEOUT_MS = 5_000
const DONE: StatementResult = { rows: [], count: 1 }

interface SentStatement {
  readonly text: string
  answer(): void
  fail(error: unknown): void
}

class FakeConnection implements SqlConnection {
  readonly statements: SentStatement[] = []
  isOpen = true
  closedGracefully = true
  readonly #listeners: (() => void)[] = []
  readonly #delayRules: ((text: string) => 'later' | undefined)[]

  constructor(delayRules: ((text: string) => 'later' | undefined)[]) {
    this.#delayRules = delayRules
  }

  run(text: string): Promise<StatementResult> {
    return new Promise((resolve, reject) => {
      const statement = { text, answer: () => resolve(DONE), fail: reject }
      this.statements.push(statement)
      if (this.#delayRules.every((answer) => answer(text) === undefined)) statement.answer()
    })
  }

  onClosed(listener: () => void): void {
    this.#listeners.push(listener)
  }

  end(): Promise<void> {
    this.#markClosed()
    return Promise.resolve()
  }

  destroy(): void {
    this.closedGracefully = false
    this.#markClosed()
    for (const statement of this.statements) statement.fail(new Error('cut'))
  }

  #markClosed(): void {
    this.isOpen = false
    for (const listener of this.#listeners.splice(0)) listener()
  }
}

class FakeDriver implements SqlDriver {
  readonly name = 'pg'
  readonly dialect = 'postgres'
  readonly address = 'postgres://fake'
  readonly created: FakeConnection[] = []
  /** The time of each connection attempt. */
  readonly triedAtMs: number[] = []
  refusal: Error | undefined
  readonly delayRules: ((text: string) => 'later' | undefined)[] = []
  readonly #clock: ManualClock

  constructor(clock: ManualClock) {
    this.#clock = clock
  }

  get open(): readonly FakeConnection[] {
    return this.created.filter((connection) => connection.isOpen)
  }

  /** The SQL of all statements sent, grouped by connection. */
  get sentSql(): readonly string[] {
    return this.created.flatMap(({ statements }) => statements.map(({ text }) => text))
  }

  connect(): Promise<SqlConnection> {
    this.triedAtMs.push(this.#clock.now())
    if (this.refusal !== undefined) return Promise.reject(this.refusal)
    const connection = new FakeConnection(this.delayRules)
    this.created.push(connection)
    return Promise.resolve(connection)
  }
}

let clock: ManualClock
let driver: FakeDriver
let connections: Connections
/** If true, the fake database replies only when a test calls `answer()`. */
let isSilent: boolean

beforeEach(() => {
  clock = new ManualClock()
  driver = new FakeDriver(clock)
  isSilent = false
  driver.delayRules.push((text) => (isSilent || text === 'later' ? 'later' : undefined))
  connections = new Connections(driver, { maxConnections: 3, timeoutMs: TIMEOUT_MS, clock })
})

/** Tracks a promise: `result` is 'none' while it is pending, then 'answered' or the error. */
function watched(promise: Promise<unknown>): { readonly result: unknown } {
  const watch: { result: unknown } = { result: 'none' }
  promise.then(
    () => (watch.result = 'answered'),
    (error: unknown) => (watch.result = error),
  )
  return watch
}

const send = (text: string) => watched(connections.run({ text, values: [] }))

describe('SQL connections', () => {
  it('are opened on demand, up to maxConnections', async () => {
    expect(driver.created).toHaveLength(0)
    const first = send('one')
    await clock.advance(0)
    expect([first.result, driver.created.length]).toEqual(['answered', 1])
    isSilent = true
    const many = Array.from({ length: 10 }, (_, i) => send(`later ${String(i)}`))
    await clock.advance(0)
    expect(driver.created).toHaveLength(3)
    expect(many.every(({ result }) => result === 'none')).toBe(true)
  })

  it('stay open if they answer a ping after another connection has timed out', async () => {
    for (const text of ['one', 'two', 'three']) send(text)
    await clock.advance(0)
    send('later')
    await clock.advance(TIMEOUT_MS)
    const next = send('next')
    await clock.advance(0)
    expect([next.result, driver.created.length, driver.open.length]).toEqual(['answered', 3, 2])
    expect(driver.sentSql.filter((text) => text === 'SELECT 1')).toHaveLength(2)
  })

  it('close after 10 s idle, and their timers do not keep the process alive', async () => {
    const setTimer = vi.spyOn(clock, 'setTimer')
    send('one')
    await clock.advance(9_999)
    expect(driver.open).toHaveLength(1)
    await clock.advance(1)
    expect(driver.open).toHaveLength(0)
    expect(driver.created[0]?.closedGracefully).toBe(true)
    expect(clock.pendingTimers).toBe(0)
    expect(setTimer.mock.calls.every((call) => (call as unknown[])[2] === false)).toBe(true)
    expect(connections.connected).toBe(true)
  })

  it('each close 10 s after their own last use', async () => {
    send('first')
    await clock.advance(1_000)
    for (const text of ['a', 'b']) send(text)
    await clock.advance(4_000)
    send('c')
    await clock.advance(5_999)
    expect(driver.open).toHaveLength(2)
    await clock.advance(1)
    expect(driver.open.map(({ statements }) => statements.at(-1)?.text)).toEqual(['c'])
    await clock.advance(3_999)
    expect(driver.open).toHaveLength(1)
    await clock.advance(1)
    expect(driver.open).toHaveLength(0)
  })

  it.for([1, 3])('are replaced if all %i were silently dropped during a freeze', async (maxConnections) => {
    connections = new Connections(driver, { maxConnections, timeoutMs: TIMEOUT_MS, clock })
    for (const text of ['a', 'b', 'c']) send(text)
    await clock.advance(0)
    clock.block(10_000)
    isSilent = true
    const thawed = send('thawed')
    isSilent = false
    await clock.advance(0)
    expect(thawed.result).toBe('answered')
    await clock.advance(TIMEOUT_MS + 1_000)
    expect(driver.open).toEqual([driver.created[maxConnections]])
  })

  it.for([
    ['is replaced', undefined, [false, true]],
    ['still serves if the server is full', { code: '53300', severity: 'FATAL' }, [true]],
  ] as const)('after long synchronous work, the last one %s', async ([, refusal, open]) => {
    await connections.ping()
    driver.refusal = refusal && Object.assign(new Error('too many clients'), refusal)
    clock.block(10_000)
    const release = send('release')
    await clock.advance(0)
    expect([release.result, driver.created.map(({ isOpen }) => isOpen)]).toEqual(['answered', open])
  })

  it('send a statement synchronously if a connection is idle', async () => {
    send('one')
    await clock.advance(0)
    const onSend = vi.fn(() => expect(driver.sentSql).toEqual(['one']))
    void connections.run({ text: 'two', values: [], onSend })
    expect(driver.sentSql).toEqual(['one', 'two'])
    expect(onSend).toHaveBeenCalledOnce()
  })

  it('run priority statements first, and the others in order', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: TIMEOUT_MS, clock })
    send('later')
    await clock.advance(0)
    for (const text of ['a', 'b']) send(text)
    for (const text of ['renew 1', 'renew 2']) void connections.run({ text, values: [], hasPriority: true })
    driver.created[0]?.statements[0]?.answer()
    await clock.advance(0)
    expect(driver.sentSql).toEqual(['later', 'renew 1', 'renew 2', 'a', 'b'])
  })

  it('never send a queued statement whose caller has already given up', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: TIMEOUT_MS, clock })
    send('later')
    await clock.advance(0)
    const onSend = vi.fn()
    const [waiting, late] = [newDelivery(), newDelivery()]
    const first = watched(connections.run({ text: 'no', values: [], delivery: waiting, onSend }))
    abandon(waiting)
    abandon(late)
    const second = watched(connections.run({ text: 'no', values: [], delivery: late, onSend }))
    driver.created[0]?.statements[0]?.answer()
    await clock.advance(0)
    for (const { result } of [first, second])
      expect(result).toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
    expect(driver.sentSql).toEqual(['later'])
    expect(onSend).not.toHaveBeenCalled()
  })

  it('are destroyed and replaced if a statement times out', async () => {
    const lost = send('later')
    await clock.advance(TIMEOUT_MS - 1)
    expect(lost.result).toBe('none')
    await clock.advance(1)
    expect(lost.result).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
    expect((lost.result as Error).message).toMatch(/not answered within 5000 ms/)
    expect(connections.lastError?.message).toMatch(/not answered/)
    expect(driver.open).toHaveLength(0)
    const next = send('next')
    await clock.advance(0)
    expect([next.result, driver.created.length]).toEqual(['answered', 2])
    expect(connections.lastError).toBeUndefined()
  })

  it('fail a queued statement after the timeout if all connections stay busy', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: TIMEOUT_MS, clock })
    const twice = connections.transaction(async (run) => [await run('later', []), await run('later', [])], {})
    const waiting = send('waiting')
    await clock.advance(TIMEOUT_MS - 1)
    driver.created[0]?.statements.at(-1)?.answer()
    await clock.advance(1)
    expect(waiting.result).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    expect((waiting.result as Error).message).toMatch(/within 5000 ms: all connections were busy/)
    driver.created[0]?.statements.at(-1)?.answer()
    await expect(twice).resolves.toHaveLength(2)
  })
})

describe('when the SQL server is unavailable', () => {
  const refused = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })

  it('connection attempts back off, regardless of the number of queued statements', async () => {
    driver.refusal = refused
    const many = Array.from({ length: 100 }, (_, i) => send(String(i)))
    await clock.advance(10)
    for (let i = 0; i < 100; i++) send('during the pause')
    await clock.advance(TIMEOUT_MS - 10)
    for (const { result } of many)
      expect(result).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    expect(String(many[0]?.result)).toMatch(/within 5000 ms: connect ECONNREFUSED/)
    // The first three attempts are concurrent, one for each allowed connection.
    expect(driver.triedAtMs).toEqual([0, 0, 0, 50, 150, 350, 750, 1_550, 2_550, 3_550, 4_550])
    await clock.advance(60_000)
    expect(driver.triedAtMs.length).toBeLessThan(13)
  })

  it('queued statements run and onReconnect fires once the server recovers', async () => {
    const onReconnect = vi.fn()
    const stop = connections.onReconnect(onReconnect)
    driver.refusal = refused
    const waiting = send('one')
    await clock.advance(100)
    expect([connections.connected, connections.lastError]).toEqual([false, refused])
    driver.refusal = undefined
    await clock.advance(100)
    expect(waiting.result).toBe('answered')
    expect([connections.connected, connections.lastError]).toEqual([true, undefined])
    expect(onReconnect).toHaveBeenCalledOnce()
    stop()
    for (const connection of driver.open) connection.destroy()
    send('two')
    await clock.advance(0)
    expect(onReconnect).toHaveBeenCalledOnce()
  })

  it.each(['28P01', 'XX000'])('a login refused with %s is not retried', async (code) => {
    driver.refusal = Object.assign(new Error('password'), { code, severity: 'FATAL' })
    const waiting = send('one')
    await clock.advance(0)
    expect(waiting.result).toMatchObject({ kind: 'refused', outcome: 'not-applied' })
    await clock.advance(TIMEOUT_MS)
    expect(driver.triedAtMs).toHaveLength(1)
  })

  it.each([
    ['28P01', 'none'],
    ['42501', 'refused'],
    ['3D000', 'refused'],
  ])('after an accepted login, %s fails a queued statement with: %s', async (code, kind) => {
    await connections.ping()
    connections.reopen()
    driver.refusal = Object.assign(new Error(code), { code, severity: 'FATAL' })
    const waiting = send('one')
    await clock.advance(1_000)
    expect(waiting.result instanceof EngineError ? waiting.result.kind : waiting.result).toBe(kind)
  })

  it('a connection that became read-only in a failover is replaced', async () => {
    const stale = send('later')
    await clock.advance(0)
    driver.created[0]?.statements[0]?.fail(
      Object.assign(new Error('read only'), { code: '25006', severity: 'ERROR' }),
    )
    await clock.advance(0)
    expect(stale.result).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    send('next')
    await clock.advance(0)
    expect(driver.created.map(({ isOpen }) => isOpen)).toEqual([false, true])
  })
})

describe('while a lease is renewed', () => {
  let isRenewed: boolean
  beforeEach(async () => {
    isRenewed = true
    connections.stayConnectedWhile(() => isRenewed)
    for (const text of ['a', 'b', 'c']) send(text)
    await clock.advance(0)
  })

  it('one idle connection is kept open with pings, and is closed when renewals stop', async () => {
    await clock.advance(30_000)
    expect([driver.created.length, driver.open.length]).toEqual([3, 1])
    expect(driver.open[0]?.statements.filter(({ text }) => text === 'SELECT 1')).toHaveLength(3)
    isRenewed = false
    await clock.advance(10_000)
    expect([driver.open.length, clock.pendingTimers]).toEqual([0, 0])
  })

  it('the last connection stays in use after a freeze', async () => {
    clock.block(10_000)
    const renewal = send('renew')
    await clock.advance(0)
    expect([renewal.result, driver.created.length, driver.open.length]).toEqual(['answered', 3, 1])
  })

  it('a connection past its lifetime stays in use until the server accepts a replacement connection', async () => {
    driver.refusal = Object.assign(new Error('too many clients'), { code: '53300', severity: 'FATAL' })
    await clock.advance(120_000)
    const [kept] = driver.open
    const renewal = send('renew')
    await clock.advance(0)
    expect([renewal.result, connections.connected]).toEqual(['answered', true])
    driver.refusal = undefined
    await clock.advance(5_000)
    expect([kept?.isOpen, driver.created.length, driver.open.length]).toEqual([false, 4, 1])
  })

  it('a connection that the server closes is reopened, but not in a loop', async () => {
    await clock.advance(10_000)
    for (const expected of [1, 0]) {
      driver.open[0]?.destroy()
      await clock.advance(0)
      expect(driver.open).toHaveLength(expected)
    }
  })
})

describe('the lifetime of a connection', () => {
  it.each([
    [undefined, 60_000],
    [3_600_000, 60_000],
    [2_000, 2_000],
    [1, 1_000],
  ])('is set from a pool lifetime of %s ms to a limit of %s ms', async (poolMs, expectedMs) => {
    Object.assign(driver, { poolLifetimeMs: () => poolMs })
    while (clock.now() < expectedMs) {
      expect(driver.created[0]?.isOpen).not.toBe(false)
      send('busy')
      await clock.advance(500)
    }
    expect(driver.created.map(({ isOpen }) => isOpen)).toEqual([false])
  })

  it('does not interrupt a running statement; the connection is replaced afterwards', async () => {
    Object.assign(driver, { poolLifetimeMs: () => 2_000 })
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: TIMEOUT_MS, clock })
    const running = send('later')
    await clock.advance(2_000)
    driver.created[0]?.statements[0]?.answer()
    await clock.advance(0)
    expect(running.result).toBe('answered')
    expect(driver.created.map(({ isOpen }) => isOpen)).toEqual([false, true])
  })
})

describe('a transaction', () => {
  const transaction = <T>(work: Parameters<typeof connections.transaction<T>>[0], delivery = newDelivery()) =>
    connections.transaction(work, { delivery })

  it('runs on one connection and commits', async () => {
    const work = transaction(async (run) => {
      send('beside')
      await run('one', [])
      return 'result'
    })
    await expect(work).resolves.toBe('result')
    expect(driver.created[0]?.statements.map(({ text }) => text)).toEqual(['BEGIN', 'one', 'COMMIT'])
  })

  it('is rolled back if its callback rejects', async () => {
    const error = new Error('mine')
    await expect(transaction(() => Promise.reject(error))).rejects.toBe(error)
    expect(driver.sentSql).toEqual(['BEGIN', 'ROLLBACK'])
  })

  it('is rolled back after a failed statement, even if its callback catches the error', async () => {
    const work = watched(transaction((run) => run('later', []).catch(() => 'well')))
    await clock.advance(0)
    driver.created[0]?.statements[1]?.fail(
      Object.assign(new Error('x'), { code: '40001', severity: 'ERROR' }),
    )
    await clock.advance(0)
    expect(work.result).toMatchObject({ name: 'SqlConflict', reason: 'write-conflict' })
    expect(driver.sentSql).toEqual(['BEGIN', 'later', 'ROLLBACK'])
  })

  it("fails as 'not-applied' if a statement times out, and as 'unknown' if COMMIT does", async () => {
    const inside = watched(transaction((run) => run('later', [])))
    await clock.advance(TIMEOUT_MS)
    expect(inside.result).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    driver.delayRules.push((text) => (text === 'COMMIT' ? 'later' : undefined))
    const duringCommit = watched(transaction((run) => run('one', [])))
    await clock.advance(TIMEOUT_MS)
    expect(duringCommit.result).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
    expect(driver.open).toHaveLength(0)
  })

  it('is rolled back if its caller gives up', async () => {
    const delivery = newDelivery()
    const work = transaction((run) => {
      abandon(delivery)
      return run('one', [])
    }, delivery)
    await expect(work).rejects.toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
    expect(driver.sentSql).toEqual(['BEGIN', 'one', 'ROLLBACK'])
  })
})

describe('closing SQL connections', () => {
  it('close() lets running statements finish, and rejects queued and new ones', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: TIMEOUT_MS, clock })
    const [working, waiting] = [send('later'), send('waiting')]
    await clock.advance(0)
    const closed = watched(connections.close())
    const late = send('late')
    await clock.advance(0)
    for (const { result } of [waiting, late])
      expect(result).toMatchObject({ kind: 'closed', outcome: 'not-applied' })
    expect([closed.result, driver.open.length]).toEqual(['none', 1])
    driver.created[0]?.statements[0]?.answer()
    await clock.advance(0)
    expect([working.result, closed.result, driver.open.length]).toEqual(['answered', 'answered', 0])
    expect(clock.pendingTimers).toBe(0)
  })

  it("reopen() drops all connections and fails running statements as 'unknown'", async () => {
    send('one')
    const lost = send('later')
    await clock.advance(0)
    connections.reopen()
    await clock.advance(0)
    expect(lost.result).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
    expect([driver.open.length, connections.connected]).toEqual([0, false])
  })
})
