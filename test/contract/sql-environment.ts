import { setTimeout as sleep } from 'node:timers/promises'
import { vi } from 'vitest'
import { connect, createHoldfast } from '../../src/index.ts'
import { systemClock } from '../../src/util/clock.ts'
import type { KeyState } from '../../src/engine/model/state.ts'
import { sqlDriverOf } from '../../src/stores/sql/clients/detect.ts'
import { decode, encode } from '../../src/stores/sql/rows/codec.ts'
import { Connections } from '../../src/stores/sql/connections/connections.ts'
import { FOREVER_MS } from '../../src/stores/sql/dialects/dialect.ts'
import { newVersion, rowIdOf, escapeName } from '../../src/stores/sql/dialects/names.ts'
import { SqlEngine } from '../../src/stores/sql/engine.ts'
import type { EngineDriver } from '../../src/stores/sql/sqlite-driver.ts'
import { Table } from '../../src/stores/sql/table.ts'
import { writeRow } from '../support/databases/write-row.ts'
import { pollUntil } from './concurrency.ts'
import { toStoredEntry, heldValue } from './memory-environment.ts'
import { addCleanup, closeAfterTest, type Environment } from './harness.ts'

/** A database and a way to connect to it. */
export type SqlDeployment = ServerDeployment | AddressDeployment

interface AddressDeployment {
  readonly url: string
  openDriver(): Promise<EngineDriver>
}

interface ServerDeployment {
  /** Creates a client library's pool. Holdfast reads only its connection settings. */
  openPool(): { readonly pool: object; readonly end: () => unknown }
}

/** Documents that Holdfast did not write and cannot decode. */
const UNRELATED_DATA = { list: '["theirs"]', hash: '"item:42"' }

/** Returns an environment in which each Holdfast has its own connections. */
export async function sqlEnvironment(deployment: SqlDeployment): Promise<Environment> {
  const admin = await AdminClient.open(deployment)
  const executeSpy = vi.spyOn(SqlEngine.prototype, 'execute')
  const env: Environment = {
    server: undefined,
    holdfast: async (options) => {
      if ('url' in deployment) return closeAfterTest(env, await connect(deployment.url, options))
      const { pool, end } = deployment.openPool()
      addCleanup(async () => {
        await end()
      })
      const holdfast = closeAfterTest(env, createHoldfast(pool, options))
      // Connect now, so that logging in does not use up a test's `waitTime` or lease. If the test's options make
      // this call fail, the test's own call connects.
      await Promise.allSettled([(async () => holdfast.lock('warm-up').isLocked())()])
      return holdfast
    },
    now: () => performance.now(),
    advance: async (ms) => {
      await sleep(ms)
    },
    until: pollUntil,
    settled: (promise) => promise,
    // Counts the operations of all SQL engines in this process, except those on presence records.
    operationCount: () =>
      Promise.resolve(executeSpy.mock.calls.filter(([{ op }]) => !op.startsWith('presence.')).length),
    read: async (name) => {
      const { state, text, nowMs } = await admin.read(name)
      if (text === UNRELATED_DATA.list) return { value: ['theirs'], ttlMs: -1 }
      if (text === UNRELATED_DATA.hash) return { value: { 'item:42': '3' }, ttlMs: -1 }
      return toStoredEntry(state, nowMs)
    },
    writeUnrelatedData: (name, type) =>
      admin.store(name, () => ({ untilMs: FOREVER_MS, goneMs: FOREVER_MS, doc: UNRELATED_DATA[type] })),
    steal: (name, owner, { kind, ttlMs }) =>
      admin.change(name, (nowMs) => ({ value: heldValue(kind, owner), expiresAtMs: nowMs + ttlMs })),
    remove: (name) => admin.change(name, () => ({ value: undefined, expiresAtMs: Infinity })),
    persist: (name) => admin.change(name, () => ({ expiresAtMs: Infinity })),
    [Symbol.asyncDispose]: async () => {
      executeSpy.mockRestore()
      await admin[Symbol.asyncDispose]()
    },
  }
  return env
}

type Columns = ReturnType<typeof encode>

/** A separate connection for inspecting and changing rows without Holdfast. */
export class AdminClient implements AsyncDisposable {
  readonly #connections: Connections
  readonly table: Table
  readonly #end: () => unknown

  static async open(deployment: SqlDeployment): Promise<AdminClient> {
    if ('url' in deployment) return new AdminClient(await deployment.openDriver(), () => undefined)
    const { pool, end } = deployment.openPool()
    const driver = sqlDriverOf(pool)
    if (driver === undefined) throw new Error('the pool is not from a supported SQL client')
    return new AdminClient(driver, end)
  }

  private constructor(driver: EngineDriver, end: () => unknown) {
    this.#connections = new Connections(driver, { maxConnections: 1, timeoutMs: 10_000, clock: systemClock })
    this.table = new Table(this.#connections, driver, {
      table: { name: 'holdfast_locks' },
      createTable: true,
    })
    this.#end = end
  }

  async read(name: string): Promise<{ state: KeyState; text: string; nowMs: number }> {
    const { rows, nowMs } = await this.table.readRows([rowIdOf(name)])
    const row = rows.get(rowIdOf(name)) ?? { untilMs: 0, doc: '' }
    const alive = row.untilMs > nowMs || row.untilMs === 0
    const state = decode(row)
    return { state: alive ? state : { ...state, value: undefined }, text: row.doc, nowMs }
  }

  change(name: string, fields: (nowMs: number) => Partial<KeyState>): Promise<void> {
    return this.store(name, (state, nowMs) => encode({ ...state, ...fields(nowMs) }))
  }

  async store(name: string, columns: (state: KeyState, nowMs: number) => Columns): Promise<void> {
    for (;;) {
      const { rows, nowMs } = await this.table.readRows([rowIdOf(name)])
      const before = rows.get(rowIdOf(name))
      const after = columns(decode(before ?? { untilMs: 0, doc: '' }), nowMs)
      const row = { id: rowIdOf(name), name: escapeName(name), version: newVersion(), ...after }
      if (await writeRow(this.table, row, before?.version)) return
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connections.close()
    await this.#end()
  }
}
