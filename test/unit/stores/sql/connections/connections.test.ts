/** How our own connections to a SQL database are opened, used and given up, with a driver that does what a test says. */
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.js'
import { abandon, newDelivery } from '../../../../../src/engine/engine.js'
import type {
  StatementResult,
  SqlConnection,
  SqlDriver,
} from '../../../../../src/stores/sql/connections/driver.js'
import { Connections } from '../../../../../src/stores/sql/connections/connections.js'

const PATIENCE_MS = 5_000
const DONE: StatementResult = { rows: [], count: 1 }

interface Asked {
  readonly text: string
  answer(): void
  fail(error: unknown): void
}

class FakeConnection implements SqlConnection {
  readonly asked: Asked[] = []
  isOpen = true
  isPolite = true
  readonly #listeners: (() => void)[] = []
  readonly #answers: ((text: string) => 'later' | undefined)[]

  constructor(answers: ((text: string) => 'later' | undefined)[]) {
    this.#answers = answers
  }

  run(text: string): Promise<StatementResult> {
    return new Promise((resolve, reject) => {
      const asked = { text, answer: () => resolve(DONE), fail: reject }
      this.asked.push(asked)
      if (this.#answers.every((answer) => answer(text) === undefined)) asked.answer()
    })
  }

  onClosed(listener: () => void): void {
    this.#listeners.push(listener)
  }

  end(): Promise<void> {
    this.#over()
    return Promise.resolve()
  }

  destroy(): void {
    this.isPolite = false
    this.#over()
    for (const asked of this.asked) asked.fail(new Error('cut'))
  }

  #over(): void {
    this.isOpen = false
    for (const listener of this.#listeners.splice(0)) listener()
  }
}

class FakeDriver implements SqlDriver {
  readonly name = 'pg'
  readonly dialect = 'postgres'
  readonly address = 'postgres://fake'
  readonly made: FakeConnection[] = []
  /** When somebody has tried. */
  readonly triedAtMs: number[] = []
  refusal: Error | undefined
  readonly answers: ((text: string) => 'later' | undefined)[] = []
  readonly #clock: ManualClock

  constructor(clock: ManualClock) {
    this.#clock = clock
  }

  get open(): readonly FakeConnection[] {
    return this.made.filter((connection) => connection.isOpen)
  }

  /** What was sent, in the order of the connections. */
  get texts(): readonly string[] {
    return this.made.flatMap(({ asked }) => asked.map(({ text }) => text))
  }

  connect(): Promise<SqlConnection> {
    this.triedAtMs.push(this.#clock.now())
    if (this.refusal !== undefined) return Promise.reject(this.refusal)
    const connection = new FakeConnection(this.answers)
    this.made.push(connection)
    return Promise.resolve(connection)
  }
}

let clock: ManualClock
let driver: FakeDriver
let connections: Connections
/** Whether the database answers by itself. */
let isSilent: boolean

beforeEach(() => {
  clock = new ManualClock()
  driver = new FakeDriver(clock)
  isSilent = false
  driver.answers.push((text) => (isSilent || text === 'later' ? 'later' : undefined))
  connections = new Connections(driver, { maxConnections: 3, timeoutMs: PATIENCE_MS, clock })
})

/** How a promise has ended, as far as it has. */
function watched(promise: Promise<unknown>): { readonly end: unknown } {
  const watch: { end: unknown } = { end: 'none' }
  promise.then(
    () => (watch.end = 'answered'),
    (error: unknown) => (watch.end = error),
  )
  return watch
}

const ask = (text: string) => watched(connections.run({ text, values: [] }))

describe('connections', () => {
  it('are opened when somebody needs them, and as many as there may be', async () => {
    expect(driver.made).toHaveLength(0)
    const first = ask('one')
    await clock.advance(0)
    expect([first.end, driver.made.length]).toEqual(['answered', 1])
    isSilent = true
    const many = Array.from({ length: 10 }, (_, i) => ask(`later ${String(i)}`))
    await clock.advance(0)
    expect(driver.made).toHaveLength(3)
    expect(many.every(({ end }) => end === 'none')).toBe(true)
  })

  it('end after 10 s without use, and hold no process meanwhile', async () => {
    const setTimer = vi.spyOn(clock, 'setTimer')
    ask('one')
    await clock.advance(9_999)
    expect(driver.open).toHaveLength(1)
    await clock.advance(1)
    expect(driver.open).toHaveLength(0)
    expect(driver.made[0]?.isPolite).toBe(true)
    expect(clock.pendingTimers).toBe(0)
    expect(setTimer.mock.calls.every((call) => (call as unknown[])[2] === false)).toBe(true)
    expect(connections.connected).toBe(true)
  })

  it('send in the same turn if one is free', async () => {
    ask('one')
    await clock.advance(0)
    const onSend = vi.fn(() => expect(driver.texts).toEqual(['one']))
    void connections.run({ text: 'two', values: [], onSend })
    expect(driver.texts).toEqual(['one', 'two'])
    expect(onSend).toHaveBeenCalledOnce()
  })

  it('serve urgent errands first, and the others in their order', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: PATIENCE_MS, clock })
    ask('later')
    await clock.advance(0)
    for (const text of ['a', 'b']) ask(text)
    for (const text of ['renew 1', 'renew 2']) void connections.run({ text, values: [], urgent: true })
    driver.made[0]?.asked[0]?.answer()
    await clock.advance(0)
    expect(driver.texts).toEqual(['later', 'renew 1', 'renew 2', 'a', 'b'])
  })

  it('never send what was abandoned before', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: PATIENCE_MS, clock })
    ask('later')
    await clock.advance(0)
    const onSend = vi.fn()
    const [waiting, late] = [newDelivery(), newDelivery()]
    const first = watched(connections.run({ text: 'no', values: [], delivery: waiting, onSend }))
    abandon(waiting)
    abandon(late)
    const second = watched(connections.run({ text: 'no', values: [], delivery: late, onSend }))
    driver.made[0]?.asked[0]?.answer()
    await clock.advance(0)
    for (const { end } of [first, second])
      expect(end).toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
    expect(driver.texts).toEqual(['later'])
    expect(onSend).not.toHaveBeenCalled()
  })

  it('are cut if a statement is not answered in time, and never used again', async () => {
    const lost = ask('later')
    await clock.advance(PATIENCE_MS - 1)
    expect(lost.end).toBe('none')
    await clock.advance(1)
    expect(lost.end).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
    expect((lost.end as Error).message).toMatch(/not answered within 5000 ms/)
    expect(connections.lastError?.message).toMatch(/not answered/)
    expect(driver.open).toHaveLength(0)
    const next = ask('next')
    await clock.advance(0)
    expect([next.end, driver.made.length]).toEqual(['answered', 2])
    expect(connections.lastError).toBeUndefined()
  })

  it('that are all busy keep nobody waiting for ever', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: PATIENCE_MS, clock })
    const twice = connections.transaction(async (run) => [await run('later', []), await run('later', [])], {})
    const waiting = ask('waiting')
    await clock.advance(PATIENCE_MS - 1)
    driver.made[0]?.asked.at(-1)?.answer()
    await clock.advance(1)
    expect(waiting.end).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    expect((waiting.end as Error).message).toMatch(/within 5000 ms: all connections were busy/)
    driver.made[0]?.asked.at(-1)?.answer()
    await expect(twice).resolves.toHaveLength(2)
  })
})

describe('a server that cannot be reached', () => {
  const refused = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })

  it('is tried with growing pauses, however many wait', async () => {
    driver.refusal = refused
    const many = Array.from({ length: 100 }, (_, i) => ask(String(i)))
    await clock.advance(10)
    for (let i = 0; i < 100; i++) ask('during the pause')
    await clock.advance(PATIENCE_MS - 10)
    for (const { end } of many) expect(end).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    expect((many[0]?.end as Error).message).toMatch(/within 5000 ms: connect ECONNREFUSED/)
    // Three at first, as many as there may be.
    expect(driver.triedAtMs).toEqual([0, 0, 0, 50, 150, 350, 750, 1_550, 2_550, 3_550, 4_550])
    await clock.advance(60_000)
    expect(driver.triedAtMs.length).toBeLessThan(13)
  })

  it('serves those who still wait when it is back, and tells so', async () => {
    const back = vi.fn()
    const stop = connections.onReconnect(back)
    driver.refusal = refused
    const waiting = ask('one')
    await clock.advance(100)
    expect([connections.connected, connections.lastError]).toEqual([false, refused])
    driver.refusal = undefined
    await clock.advance(100)
    expect(waiting.end).toBe('answered')
    expect([connections.connected, connections.lastError]).toEqual([true, undefined])
    expect(back).toHaveBeenCalledOnce()
    stop()
    for (const connection of driver.open) connection.destroy()
    ask('two')
    await clock.advance(0)
    expect(back).toHaveBeenCalledOnce()
  })

  it.each(['28P01', 'XX000'])('is not tried again if it refuses the login with %s', async (code) => {
    driver.refusal = Object.assign(new Error('password'), { code, severity: 'FATAL' })
    const waiting = ask('one')
    await clock.advance(0)
    expect(waiting.end).toMatchObject({ kind: 'refused', outcome: 'not-applied' })
    await clock.advance(PATIENCE_MS)
    expect(driver.triedAtMs).toHaveLength(1)
  })

  it('is another one after a failover', async () => {
    const stale = ask('later')
    await clock.advance(0)
    driver.made[0]?.asked[0]?.fail(
      Object.assign(new Error('read only'), { code: '25006', severity: 'ERROR' }),
    )
    await clock.advance(0)
    expect(stale.end).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    ask('next')
    await clock.advance(0)
    expect(driver.made.map(({ isOpen }) => isOpen)).toEqual([false, true])
  })
})

describe('while a lease is renewed', () => {
  let isRenewed: boolean
  beforeEach(async () => {
    isRenewed = true
    connections.stayConnectedWhile(() => isRenewed)
    for (const text of ['a', 'b', 'c']) ask(text)
    await clock.advance(0)
  })

  it('one idle connection stays open and is pinged, and closes afterwards', async () => {
    await clock.advance(30_000)
    expect([driver.made.length, driver.open.length]).toEqual([3, 1])
    expect(driver.open[0]?.asked.filter(({ text }) => text === 'SELECT 1')).toHaveLength(3)
    isRenewed = false
    await clock.advance(10_000)
    expect([driver.open.length, clock.pendingTimers]).toEqual([0, 0])
  })

  it('an expired connection stays in use until the server admits its replacement', async () => {
    driver.refusal = Object.assign(new Error('too many clients'), { code: '53300', severity: 'FATAL' })
    await clock.advance(120_000)
    const [kept] = driver.open
    const renewal = ask('renew')
    await clock.advance(0)
    expect([renewal.end, connections.connected]).toEqual(['answered', true])
    driver.refusal = undefined
    await clock.advance(5_000)
    expect([kept?.isOpen, driver.made.length, driver.open.length]).toEqual([false, 4, 1])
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
  ])("is, with %s ms in the user's pool, %s ms", async (poolMs, expectedMs) => {
    Object.assign(driver, { poolLifetimeMs: () => poolMs })
    while (clock.now() < expectedMs) {
      expect(driver.made[0]?.isOpen).not.toBe(false)
      ask('busy')
      await clock.advance(500)
    }
    expect(driver.made.map(({ isOpen }) => isOpen)).toEqual([false])
  })

  it('does not interrupt a statement, after which the replacement takes over', async () => {
    Object.assign(driver, { poolLifetimeMs: () => 2_000 })
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: PATIENCE_MS, clock })
    const running = ask('later')
    await clock.advance(2_000)
    driver.made[0]?.asked[0]?.answer()
    await clock.advance(0)
    expect(running.end).toBe('answered')
    expect(driver.made.map(({ isOpen }) => isOpen)).toEqual([false, true])
  })
})

describe('a transaction', () => {
  /** A link that dies within it must not keep its rows locked. */
  const BEGUN = ['BEGIN', 'SET LOCAL idle_in_transaction_session_timeout = 5000']
  const transaction = <T>(work: Parameters<typeof connections.transaction<T>>[0], delivery = newDelivery()) =>
    connections.transaction(work, { delivery })

  it('is on one connection, and committed', async () => {
    const work = transaction(async (run) => {
      ask('beside')
      await run('one', [])
      return 'result'
    })
    await expect(work).resolves.toBe('result')
    expect(driver.made[0]?.asked.map(({ text }) => text)).toEqual([...BEGUN, 'one', 'COMMIT'])
  })

  it('is rolled back by whatever rejects in it', async () => {
    const mine = new Error('mine')
    await expect(transaction(() => Promise.reject(mine))).rejects.toBe(mine)
    expect(driver.texts).toEqual([...BEGUN, 'ROLLBACK'])
  })

  it('is rolled back also if its work goes on after a failure', async () => {
    const work = watched(transaction((run) => run('later', []).catch(() => 'well')))
    await clock.advance(0)
    driver.made[0]?.asked[2]?.fail(Object.assign(new Error('x'), { code: '40001', severity: 'ERROR' }))
    await clock.advance(0)
    expect(work.end).toMatchObject({ name: 'SqlConflict', reason: 'write-conflict' })
    expect(driver.texts).toEqual([...BEGUN, 'later', 'ROLLBACK'])
  })

  it('does no harm if a statement is lost, and may have been done if the COMMIT is', async () => {
    const inside = watched(transaction((run) => run('later', [])))
    await clock.advance(PATIENCE_MS)
    expect(inside.end).toMatchObject({ kind: 'unavailable', outcome: 'not-applied' })
    driver.answers.push((text) => (text === 'COMMIT' ? 'later' : undefined))
    const atTheEnd = watched(transaction((run) => run('one', [])))
    await clock.advance(PATIENCE_MS)
    expect(atTheEnd.end).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
    expect(driver.open).toHaveLength(0)
  })

  it('is not committed when nobody waits for it any more', async () => {
    const delivery = newDelivery()
    const work = transaction((run) => {
      abandon(delivery)
      return run('one', [])
    }, delivery)
    await expect(work).rejects.toMatchObject({ kind: 'abandoned', outcome: 'not-applied' })
    expect(driver.texts).toEqual([...BEGUN, 'one', 'ROLLBACK'])
  })
})

describe('closing', () => {
  it('lets those at work finish, and refuses the others', async () => {
    connections = new Connections(driver, { maxConnections: 1, timeoutMs: PATIENCE_MS, clock })
    const [working, waiting] = [ask('later'), ask('waiting')]
    await clock.advance(0)
    const closed = watched(connections.close())
    const late = ask('late')
    await clock.advance(0)
    for (const { end } of [waiting, late])
      expect(end).toMatchObject({ kind: 'closed', outcome: 'not-applied' })
    expect([closed.end, driver.open.length]).toEqual(['none', 1])
    driver.made[0]?.asked[0]?.answer()
    await clock.advance(0)
    expect([working.end, closed.end, driver.open.length]).toEqual(['answered', 'answered', 0])
    expect(clock.pendingTimers).toBe(0)
  })

  it('is anew what reopening does to all connections', async () => {
    ask('one')
    const lost = ask('later')
    await clock.advance(0)
    connections.reopen()
    await clock.advance(0)
    expect(lost.end).toMatchObject({ kind: 'unavailable', outcome: 'unknown' })
    expect([driver.open.length, connections.connected]).toEqual([0, false])
  })
})
