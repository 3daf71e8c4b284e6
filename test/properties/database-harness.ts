/** One history on two sides: the engine on a real database, and the model. */
import { newDelivery, type WakeHint } from '../../src/engine/engine.js'
import { withoutExpired, FREE, type KeyState } from '../../src/engine/model/state.js'
import type { SqlDriver } from '../../src/stores/sql/connections/driver.js'
import { sqlDriverOf } from '../../src/stores/sql/clients/detect.js'
import { decode, encode } from '../../src/stores/sql/rows/codec.js'
import { Connections } from '../../src/stores/sql/connections/connections.js'
import { newVersion, rowIdOf, escapeName } from '../../src/stores/sql/dialects/names.js'
import { SqlEngine } from '../../src/stores/sql/engine.js'
import { Table } from '../../src/stores/sql/table.js'
import type { Operation } from '../../src/engine/operations.js'
import type { OpenPool } from '../contract/sql-contracts.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { writeRow } from '../support/databases/write-row.js'
import type { Act } from './history.js'
import { lasting, PassingTime } from './time-shift.js'
import { asReply, compare } from './script-server.js'
import { comparable, foreign, LOCKS, Model, rounded, type Keys, type View } from './redis-harness.js'

const TABLE = 'holdfast_locks'
/** How far a TTL may be behind, besides the time that the test itself took. */
const SLACK_MS = 1_000
const PATIENCE_MS = 10_000

/** Two processes on one table, and the model beside them. */
export class DatabaseSides implements AsyncDisposable {
  readonly #server: DatabaseServer
  readonly #time = new PassingTime()
  /** Each knows only what itself has written, and must find out what the other one has. */
  readonly #engines: readonly [SqlEngine, SqlEngine]
  /** One for a process that asks once. */
  readonly #open: () => SqlEngine
  readonly #lasting: ReturnType<typeof lasting>
  readonly #connections: Connections
  readonly #table: Table
  #histories = 0

  private constructor(server: DatabaseServer, users: SqlDriver) {
    this.#server = server
    const [driver, clock] = [this.#time.on(users), this.#time.clock]
    const limits = { clock, timeoutMs: PATIENCE_MS }
    this.#lasting = lasting(driver)
    const open = (over = driver) =>
      new SqlEngine(over, {
        ...limits,
        table: { name: TABLE },
        createTable: true,
        connections: 1,
        listener: undefined,
      })
    this.#engines = [open(), open()]
    this.#open = () => open(this.#lasting.driver)
    this.#connections = new Connections(driver, { ...limits, maxConnections: 1 })
    this.#table = new Table(this.#connections, driver, { table: { name: TABLE }, createTable: true })
  }

  static async open(start: () => Promise<DatabaseServer>, openPool: OpenPool): Promise<DatabaseSides> {
    const server = await start()
    const { pool, end } = openPool(server.url)
    // Only its settings are used.
    await end()
    const driver = sqlDriverOf(pool)
    if (driver === undefined) throw new Error('no pool')
    return new DatabaseSides(server, driver)
  }

  /** Runs a history on both sides; what it gives throws if they disagreed after some step. `together`: consecutive operations are concurrent. */
  async send(history: readonly Act[], view: View = LOCKS, together = false): Promise<() => Promise<void>> {
    // Another program's data is no state that the two sides could share.
    const acts = history.filter((act) => act.op !== 'other.write' || !['list', 'hash'].includes(act.value))
    const running = this.#run(together ? stepsOf(acts) : acts.map((act) => [act]), view)
    await running.catch(() => undefined)
    return () => running
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#engines.map((engine) => engine.close().then(() => engine.end())))
    await this.#lasting.end()
    await this.#connections.close()
    await this.#server.stop()
  }

  async #run(steps: readonly (readonly Act[])[], view: View): Promise<void> {
    this.#histories += 1
    const prefix = `${String(this.#histories)} `
    const messages: string[] = []
    const listen = (engine: SqlEngine) => listenTo(engine, { view, prefix, messages })
    const endings = this.#engines.map(listen)
    const model = new Model(view)
    const seen = view.reply ?? comparable
    const startMs = performance.now()
    for (const [i, acts] of steps.entries()) {
      const replies = await this.#step(
        acts.map((act) => renamed(act, prefix)),
        listen,
      )
      const slackMs = SLACK_MS + performance.now() - startMs
      const found = {
        replies: replies.map((reply) => seen(reply, slackMs)),
        keys: await this.#keys(view, prefix, slackMs),
        messages: messages.splice(0).sort(),
      }
      const wanted: unknown[] = []
      for (const act of acts) wanted.push(seen(await model.act(act), 0))
      const expected = { replies: wanted, keys: model.keys(), messages: [...(await told(model))].sort() }
      compare(found, expected, { number: i + 1, acts })
    }
    for (const end of endings) end()
  }

  /** Several operations go to one engine in the same turn, which must apply them in this order. */
  async #step(acts: readonly Act[], listen: (engine: SqlEngine) => () => void): Promise<unknown[]> {
    if (acts.length === 1) return Promise.all(acts.map((act) => this.#act(act, listen).catch(asReply)))
    const operations = acts as readonly Operation[]
    const executeOn = async (engine: SqlEngine): Promise<unknown[]> => {
      // While these are under way, all the operations queue up, and so share one write.
      const names = new Set(operations.flatMap((operation) => ('name' in operation ? [operation.name] : [])))
      const blockers = [...names].map((name): Operation => ({ op: 'lock.inspect', name }))
      const all = [...blockers, ...operations].map((operation) =>
        engine.execute(operation, newDelivery()).catch(asReply),
      )
      return (await Promise.all(all)).slice(blockers.length)
    }
    if (operations.some((operation) => 'request' in operation)) return this.#inNewProcess(executeOn, listen)
    return executeOn(this.#engines[acts.length % 2 === 0 ? 1 : 0])
  }

  #act(act: Act, listen: (engine: SqlEngine) => () => void): Promise<unknown> {
    switch (act.op) {
      case 'time':
        this.#time.passedMs += act.ms
        return Promise.resolve(null)
      case 'other.write':
        return this.#change(act.name, (nowMs) => ({
          value: foreign(act.value),
          expiresAtMs: act.ttlMs === 0 ? Infinity : nowMs + act.ttlMs,
        }))
      case 'other.delete':
        return this.#change(act.name, () => ({ value: undefined, expiresAtMs: Infinity }))
      case 'other.persist':
        return this.#change(act.name, () => ({ expiresAtMs: Infinity }))
      default: {
        if ('request' in act)
          return this.#inNewProcess((engine) => engine.execute(act, newDelivery()), listen)
        const owner = 'owner' in act ? act.owner : ''
        return this.#engines[/[02468]$/.test(owner) ? 1 : 0].execute(act, newDelivery())
      }
    }
  }

  /** By a process of its own: one that has its answer asks no more, and a note of that may go. */
  async #inNewProcess<T>(
    work: (engine: SqlEngine) => Promise<T>,
    listen: (engine: SqlEngine) => () => void,
  ): Promise<T> {
    const engine = this.#open()
    const end = listen(engine)
    try {
      return await work(engine)
    } finally {
      end()
      await engine.close()
      await engine.end()
    }
  }

  async #change(name: string, part: (nowMs: number) => Partial<KeyState>): Promise<null> {
    const { state, nowMs, version } = await this.#read(name)
    const row = { id: rowIdOf(name), name: escapeName(name), version: newVersion() }
    const cells = encode({ ...state, ...part(nowMs) })
    const isWritten = await writeRow(this.#table, { ...row, ...cells }, version)
    if (!isWritten) throw new Error('somebody else has written the row')
    return null
  }

  async #read(name: string): Promise<{ state: KeyState; nowMs: number; version: number | undefined }> {
    const { nowMs, rows } = await this.#table.readRows([rowIdOf(name)])
    const row = rows.get(rowIdOf(name))
    return {
      state: row === undefined ? FREE : withoutExpired(decode(row), nowMs),
      nowMs,
      version: row?.version,
    }
  }

  async #keys({ names, entries }: View, prefix: string, slackMs: number): Promise<Keys> {
    const keys = names.map(async (name) => {
      const { state, nowMs } = await this.#read(prefix + name)
      return entries(name, state, nowMs).map(
        ([key, entry]) => [key, { ...entry, ttlMs: rounded(entry.ttlMs, slackMs) }] as const,
      )
    })
    return Object.fromEntries((await Promise.all(keys)).flat())
  }
}

/** Joins consecutive operations into steps. A renewal ends its step, because the engine applies renewals last. */
function stepsOf(acts: readonly Act[]): Act[][] {
  const isOperation = ({ op }: Act) => op !== 'time' && !op.startsWith('other.')
  const steps: Act[][] = []
  for (const act of acts) {
    const step = steps.at(-1)
    if (isOperation(act) && step?.every((other) => isOperation(other) && !('holds' in other))) step.push(act)
    else steps.push([act])
  }
  return steps
}

interface Listening {
  readonly view: View
  readonly prefix: string
  readonly messages: string[]
}

/** Writes down what an engine tells those who wait in its process. */
function listenTo(engine: SqlEngine, { view, prefix, messages }: Listening): () => void {
  const subscriptions = view.names.flatMap((name) =>
    view.topics(name).map(([topic, message]) =>
      engine.subscribe({ ...topic, name: prefix + name }, (hint: WakeHint) => {
        if (hint !== 'down') messages.push(...[message(hint)].flat())
      }),
    ),
  )
  return () => {
    for (const subscription of subscriptions) subscription.close()
  }
}

/** The same about names that no other history has. */
function renamed(act: Act, prefix: string): Act {
  if ('name' in act) return { ...act, name: prefix + act.name }
  if ('names' in act) return { ...act, names: act.names.map((name) => prefix + name) }
  if (!('holds' in act)) return act
  return { ...act, holds: act.holds.map((hold) => ({ ...hold, name: prefix + hold.name })) }
}

/** The model tells its messages at the end of the turn. */
async function told(model: Model): Promise<readonly string[]> {
  await new Promise((resolve) => {
    setImmediate(resolve)
  })
  return model.takeMessages()
}
