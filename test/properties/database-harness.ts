/** Runs a history against both the SQL engine on a real database and the model. */
import { newDelivery, type WakeNotification } from '../../src/engine/engine.ts'
import { withoutExpired, FREE, type KeyState } from '../../src/engine/model/state.ts'
import { updateAfter } from '../../src/engine/model/waitlist.ts'
import type { EngineDriver } from '../../src/stores/sql/sqlite-driver.ts'
import { sqlDriverOf } from '../../src/stores/sql/clients/detect.ts'
import { decode, decodeWaitlist, encode } from '../../src/stores/sql/rows/codec.ts'
import { Connections } from '../../src/stores/sql/connections/connections.ts'
import { newVersion, waitlistIdOf, rowIdOf, escapeName } from '../../src/stores/sql/dialects/names.ts'
import { SqlEngine } from '../../src/stores/sql/engine.ts'
import { Heartbeat } from '../../src/stores/sql/notifications/heartbeat.ts'
import { Table } from '../../src/stores/sql/table.ts'
import type { Operation } from '../../src/engine/operations.ts'
import type { OpenPool } from '../contract/sql-contracts.ts'
import type { DatabaseServer } from '../support/databases/server.ts'
import { writeRow } from '../support/databases/write-row.ts'
import type { Action } from './history.ts'
import type { NotificationRecorder } from './notification-recorder.ts'
import { reuseConnection, TimeShift } from './time-shift.ts'
import { errorAsReply, compare } from './script-server.ts'
import {
  normalizeReply,
  unrelatedValue,
  LOCKS,
  Model,
  rounded,
  type Keys,
  type StateView,
} from './redis-harness.ts'

const TABLE = 'holdfast_locks'
/** Tolerance for TTLs, in addition to the time that the test has taken. */
const SLACK_MS = 1_000
const TIMEOUT_MS = 10_000

/** Compares two engines that share one table, as two processes would, with the model. */
export class DatabaseHarness implements AsyncDisposable {
  readonly #server: Pick<DatabaseServer, 'stop'>
  readonly #time = new TimeShift()
  /** Each engine caches only its own writes, so it must discover those of the other. */
  readonly #engines: readonly [SqlEngine, SqlEngine]
  /** Opens an engine that simulates a short-lived process. */
  readonly #openEngine: () => SqlEngine
  readonly #sharedConnection: ReturnType<typeof reuseConnection>
  readonly #connections: Connections
  readonly #table: Table
  readonly #heartbeat: Heartbeat
  /** If set, the comparison includes the notifications that statements send. */
  notifications: NotificationRecorder | undefined
  #historyCount = 0

  constructor(server: Pick<DatabaseServer, 'stop'>, baseDriver: EngineDriver) {
    this.#server = server
    const [driver, clock] = [this.#time.on(baseDriver), this.#time.clock]
    const limits = { clock, timeoutMs: TIMEOUT_MS }
    this.#sharedConnection = reuseConnection(driver)
    const open = (engineDriver = driver) =>
      new SqlEngine(engineDriver, {
        ...limits,
        table: { name: TABLE },
        createTable: true,
        connections: 1,
        listener: undefined,
      })
    this.#engines = [open(), open()]
    this.#openEngine = () => open(this.#sharedConnection.driver)
    this.#connections = new Connections(driver, { ...limits, maxConnections: 1 })
    this.#table = new Table(this.#connections, driver, { table: { name: TABLE }, createTable: true })
    this.#heartbeat = new Heartbeat(clock, this.#table)
  }

  static async open(start: () => Promise<DatabaseServer>, openPool: OpenPool): Promise<DatabaseHarness> {
    const server = await start()
    const { pool, end } = openPool(server.url)
    // The driver uses only the pool's configuration, not its connections.
    await end()
    const driver = sqlDriverOf(pool)
    if (driver === undefined) throw new Error('The pool is not from a supported SQL library')
    return new DatabaseHarness(server, driver)
  }

  /**
   * Runs a history. The returned function throws if the engine and the model differed after any step. With `batched`,
   * consecutive operations run concurrently.
   */
  async send(
    history: readonly Action[],
    view: StateView = LOCKS,
    batched = false,
  ): Promise<() => Promise<void>> {
    // Unrelated Redis lists and hashes have no equivalent in the lock table.
    const actions = history.filter((act) => act.op !== 'other.write' || !['list', 'hash'].includes(act.value))
    const running = this.#run(batched ? stepsOf(actions) : actions.map((act) => [act]), view)
    await running.catch(() => undefined)
    return () => running
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#engines.map((engine) => engine.close().then(() => engine.end())))
    this.#heartbeat.close()
    await this.notifications?.close()
    await this.#sharedConnection.end()
    await this.#connections.close()
    await this.#server.stop()
  }

  async #run(steps: readonly (readonly Action[])[], view: StateView): Promise<void> {
    this.#historyCount += 1
    const prefix = `${String(this.#historyCount)} `
    const messages: string[] = []
    const listen = (engine: SqlEngine) => listenTo(engine, { view, prefix, messages })
    const unsubscribers = this.#engines.map(listen)
    await this.notifications?.listen(view, prefix)
    const model = new Model(view)
    const normalize = view.reply ?? normalizeReply
    const startMs = performance.now()
    for (const [i, actions] of steps.entries()) {
      const replies = await this.#step(
        actions.map((act) => withPrefix(act, prefix)),
        listen,
      )
      if (actions[0]?.op === 'time') await this.#refreshHeartbeats(view)
      const slackMs = SLACK_MS + performance.now() - startMs
      const found = {
        replies: replies.map((reply) => normalize(reply, slackMs)),
        keys: await this.#keys(view, prefix, slackMs),
        messages: [...messages.splice(0), ...((await this.notifications?.take()) ?? [])].sort(),
      }
      const expectedReplies: unknown[] = []
      for (const act of actions) expectedReplies.push(normalize(await model.act(act), 0))
      const expected = {
        replies: expectedReplies,
        keys: model.keys(),
        messages: [...(await publishedMessages(model))].sort(),
      }
      compare(found, expected, { number: i + 1, actions })
    }
    for (const end of unsubscribers) end()
  }

  /**
   * Writes the heartbeats that the engines would have written for their waiters while time passed. Shifting the clock
   * runs no timers, so the waiters would otherwise count as dead.
   */
  async #refreshHeartbeats({ names, topics }: StateView): Promise<void> {
    for (const [{ owner }] of names.flatMap((name) => topics(name)))
      if (owner !== undefined) await this.#heartbeat.write(owner)
  }

  /** Sends the operations of a step to one engine in the same tick. The engine must apply them in order. */
  async #step(actions: readonly Action[], listen: (engine: SqlEngine) => () => void): Promise<unknown[]> {
    if (actions.length === 1)
      return Promise.all(actions.map((act) => this.#act(act, listen).catch(errorAsReply)))
    const operations = actions as readonly Operation[]
    const executeOn = async (engine: SqlEngine): Promise<unknown[]> => {
      // The operations queue up behind these reads, and so share one write.
      const names = new Set(operations.flatMap((operation) => ('name' in operation ? [operation.name] : [])))
      const blockers = [...names].map((name): Operation => ({ op: 'lock.inspect', name }))
      const all = [...blockers, ...operations].map((operation) =>
        engine.execute(operation, newDelivery()).catch(errorAsReply),
      )
      return (await Promise.all(all)).slice(blockers.length)
    }
    if (operations.some((operation) => 'request' in operation)) return this.#inNewProcess(executeOn, listen)
    return executeOn(this.#engines[actions.length % 2 === 0 ? 1 : 0])
  }

  #act(act: Action, listen: (engine: SqlEngine) => () => void): Promise<unknown> {
    switch (act.op) {
      case 'time':
        this.#time.offsetMs += act.ms
        return Promise.resolve(null)
      case 'other.write':
        return this.#updateRow(act.name, (nowMs) => ({
          value: unrelatedValue(act.value),
          expiresAtMs: act.ttlMs === 0 ? Infinity : nowMs + act.ttlMs,
        }))
      case 'other.delete':
        return this.#updateRow(act.name, () => ({ value: undefined, expiresAtMs: Infinity }))
      case 'other.persist':
        return this.#updateRow(act.name, () => ({ expiresAtMs: Infinity }))
      default: {
        if ('request' in act)
          return this.#inNewProcess((engine) => engine.execute(act, newDelivery()), listen)
        const owner = 'owner' in act ? act.owner : ''
        const engine = this.#engines[/[02468]$/.test(owner) ? 1 : 0]
        const reply = engine.execute(act, newDelivery())
        const update = 'joins' in act ? updateAfter(act, 'granted') : undefined
        // A grant does not wait for its update of the waitlist, but the next update does. This one changes nothing.
        return update === undefined
          ? reply
          : reply.finally(() => engine.execute({ ...update, waiter: 'e' }, newDelivery()))
      }
    }
  }

  /**
   * Runs `work` on a new engine. An engine that has received a reply may drop that request's idempotency record, so a
   * duplicate has to come from another engine.
   */
  async #inNewProcess<T>(
    work: (engine: SqlEngine) => Promise<T>,
    listen: (engine: SqlEngine) => () => void,
  ): Promise<T> {
    const engine = this.#openEngine()
    const end = listen(engine)
    try {
      return await work(engine)
    } finally {
      end()
      await engine.close()
      await engine.end()
    }
  }

  async #updateRow(name: string, update: (nowMs: number) => Partial<KeyState>): Promise<null> {
    const { state, nowMs, version } = await this.#read(name)
    const row = { id: rowIdOf(name), name: escapeName(name), version: newVersion() }
    const cells = encode({ ...state, waitlist: undefined, ...update(nowMs) })
    // An empty row needs the current time, as in the engine's writes. Otherwise a sweep could delete it at any moment.
    const goneMs = Math.max(cells.goneMs, nowMs)
    const isWritten = await writeRow(this.#table, { ...row, ...cells, goneMs }, version)
    if (!isWritten) throw new Error('The row was modified concurrently')
    return null
  }

  async #read(name: string): Promise<{ state: KeyState; nowMs: number; version: number | undefined }> {
    const id = rowIdOf(name)
    const { nowMs, rows } = await this.#table.readRows([id, waitlistIdOf(id)])
    const row = rows.get(id)
    const waitlist = decodeWaitlist(rows.get(waitlistIdOf(id))?.doc ?? '')
    return {
      state: withoutExpired({ ...(row === undefined ? FREE : decode(row)), waitlist }, nowMs),
      nowMs,
      version: row?.version,
    }
  }

  async #keys({ names, entries }: StateView, prefix: string, slackMs: number): Promise<Keys> {
    const keys = names.map(async (name) => {
      const { state, nowMs } = await this.#read(prefix + name)
      return entries(name, state, nowMs).map(
        ([key, entry]) => [key, { ...entry, ttlMs: rounded(entry.ttlMs, slackMs) }] as const,
      )
    })
    return Object.fromEntries((await Promise.all(keys)).flat())
  }
}

/**
 * Joins consecutive operations into steps. A renewal ends its step, because the engine applies renewals last. An update
 * of a waitlist is a step of its own, because it does not wait for the operations on its lock.
 */
function stepsOf(actions: readonly Action[]): Action[][] {
  const isOperation = (act: Action) => !/^(time$|waitlist\.|other\.)/.test(act.op) && !('joins' in act)
  const steps: Action[][] = []
  for (const act of actions) {
    const step = steps.at(-1)
    if (isOperation(act) && step?.every((other) => isOperation(other) && !('holds' in other))) step.push(act)
    else steps.push([act])
  }
  return steps
}

interface ListenOptions {
  readonly view: StateView
  readonly prefix: string
  readonly messages: string[]
}

/** Records the wake-up notifications that an engine sends to local waiters. Returns a function that unsubscribes. */
function listenTo(engine: SqlEngine, { view, prefix, messages }: ListenOptions): () => void {
  const subscriptions = view.names.flatMap((name) =>
    view
      .topics(name)
      .filter(([{ waiter }]) => waiter === undefined)
      .map(([topic, message]) =>
        engine.subscribe({ ...topic, name: prefix + name }, (notification: WakeNotification) => {
          if (notification !== 'down') messages.push(...[message(notification)].flat())
        }),
      ),
  )
  return () => {
    for (const subscription of subscriptions) subscription.close()
  }
}

/** Prefixes the names in an action, so that histories do not share rows. */
function withPrefix(act: Action, prefix: string): Action {
  if ('name' in act) return { ...act, name: prefix + act.name }
  if ('names' in act) return { ...act, names: act.names.map((name) => prefix + name) }
  if (!('holds' in act)) return act
  return { ...act, holds: act.holds.map((hold) => ({ ...hold, name: prefix + hold.name })) }
}

/** Returns the model's messages, which it publishes at the end of the tick. */
async function publishedMessages(model: Model): Promise<readonly string[]> {
  await new Promise((resolve) => {
    setImmediate(resolve)
  })
  return model.takeMessages()
}
