import type { Clock } from '../../../clock.js'
import type { AnsweredRequests } from './answered-requests.js'
import type { Delivery } from '../../engine.js'
import { FREE, type KeyState } from '../../model/state.js'
import type { HeldName, RenewResult } from '../../operations.js'
import { decode, encode, FOREVER_MS } from './codec.js'
import { unlessQuicker } from '../connections/conflict.js'
import { isRowLocked } from '../connections/errors.js'
import type { Look, Message, NewRow, Row, RowId, Statement } from '../dialects/dialect.js'
import { KnownRows, worthUntil, type KnownRow } from './known-rows.js'
import { Moment, type Change, type News } from './moment.js'
import { channelOf, newStep, newVersion, rowOf, shownName } from '../dialects/names.js'
import { rehearse } from './rehearsal.js'
import { Sending } from './sending.js'
import type { Table } from '../table.js'

/** An operation on the states of some names. */
export interface Application<R> {
  readonly names: readonly string[]
  readonly run: (states: Moment) => R
  /** Whether the process of an owner that it asks for lives. @defaultValue true */
  readonly alive?: boolean
  readonly delivery: Delivery
}

/** Renewals of many holds. */
export interface Renewals {
  readonly holds: readonly HeldName[]
  readonly ttlMs: number
  readonly run: (hold: HeldName, states: Moment) => RenewResult
  readonly delivery: Delivery
}

/** What the rows need. */
export interface RowsParts {
  readonly clock: Clock
  readonly table: Table
  readonly requests: AnsweredRequests
  /** Told of every message, for databases that have none. */
  readonly told: (news: News) => void
}

/** Rows as they were read at one moment. */
interface Seen {
  readonly nowMs: number
  readonly rows: ReadonlyMap<string, Row>
  readonly states: ReadonlyMap<string, KeyState>
}

/** What the model has made of a look, and the statements that write it. */
interface Decision<R> {
  readonly reply: R
  readonly seen: Seen
  readonly changes: readonly Change[]
  readonly writes: readonly { readonly change: Change; readonly row: NewRow }[]
  readonly queries: readonly Statement<boolean>[]
}

/** How often others may be quicker before the rows are locked against them. */
const OPEN_ROUNDS = 3

type Outcome<R> = { readonly reply: R } | { readonly seen: Seen | undefined }

/**
 * Applies operations to rows: looks, lets the model decide, and writes what has changed if nobody has written it in between.
 * What is surely the same at any time is done by one statement, without the look.
 */
export class Rows {
  readonly #parts: RowsParts
  readonly #known = new KnownRows()

  constructor(parts: RowsParts) {
    this.#parts = parts
  }

  /** Something has become of a name: nothing is known of its row any more. */
  forget(name: string): void {
    this.#known.forget(name)
  }

  async apply<R>(application: Application<R>): Promise<R> {
    const sending = new Sending(application.delivery, this.#parts.clock)
    const quick = await this.#shortCut(application, sending)
    return 'reply' in quick ? quick.reply : this.#step(application, sending, quick.seen)
  }

  /** What cannot be renewed by one statement for all is looked at together, and written row by row, side by side. */
  async renew({ holds, ttlMs, run, delivery }: Renewals): Promise<readonly RenewResult[]> {
    const sending = new Sending(delivery, this.#parts.clock, true)
    const renewed = await this.#renewKnown({ holds, ttlMs, run, delivery }, sending)
    const rest = holds.filter((hold) => !renewed.has(hold))
    if (rest.length === 0) return holds.map(() => 'renewed')
    const names = [...new Set(rest.map(({ name }) => name))]
    const seen = await this.#look(names, sending)
    const steps = names.map((name) => {
      // One write for all that a row has: each by itself would make the others look again.
      const same = rest.filter((hold) => hold.name === name)
      const all = (states: Moment): readonly (readonly [HeldName, RenewResult])[] =>
        same.map((hold) => [hold, run(hold, states)])
      return this.#step({ names: [name], run: all, delivery }, sending, seen)
    })
    const results = new Map((await Promise.all(steps)).flat())
    return holds.map((hold) => results.get(hold) ?? 'renewed')
  }

  /** Until nobody else has written in between: each time that somebody has, somebody has got on. */
  async #step<R>(application: Application<R>, sending: Sending, first: Seen | undefined): Promise<R> {
    for (let round = 1, seen = first; ; round++, seen = undefined) {
      const decision = this.#decide(application, seen ?? (await this.#look(application.names, sending)))
      if (await this.#send(decision.queries, sending)) return this.#written(decision, sending)
      if (round >= OPEN_ROUNDS && decision.changes.some(isShared))
        return this.#stepAlone(application, sending)
    }
  }

  /** Others wait from the look to the write: those who are nearer to the database might be quicker for ever. */
  async #stepAlone<R>(application: Application<R>, sending: Sending): Promise<R> {
    const { names } = application
    const decide = (look: Look): Decision<R> => {
      const decision = this.#decide(application, seenIn(names, look))
      if (decision.queries.length > 0) sending.writing().onSend?.()
      return decision
    }
    for (;;) {
      const decision = await this.#parts.table.alone(names.map(rowOf), decide, sending.looking())
      if (decision !== undefined) return this.#written(decision, sending)
    }
  }

  async #shortCut<R>({ names, run }: Application<R>, sending: Sending): Promise<Outcome<R>> {
    const [name = ''] = names
    if (names.length > 1) return { seen: undefined }
    const known = this.#known.get(name, this.#parts.clock.now())
    return known === undefined ? this.#take(name, run, sending) : this.#end(name, { known, run, sending })
  }

  /** Where nothing is known of a row, most likely nothing is in it. */
  async #take<R>(name: string, run: (states: Moment) => R, sending: Sending): Promise<Outcome<R>> {
    const { table } = this.#parts
    const tried = rehearse(name, FREE, run)
    const leaseMs = tried?.cells.untilMs ?? 0
    // Nor does this statement tell anybody anything.
    const isFit = leaseMs > 0 && tried?.cells.goneMs !== FOREVER_MS && tried?.news === undefined
    if (tried === undefined || !isFit) return { seen: undefined }
    const row = rowFor(name, tried.cells)
    const answer = await table
      .run((dialect) => dialect.take(row, leaseMs), sending.acting())
      .catch(unlessInUse)
    if (answer === true) {
      this.#remember(name, { version: row.version, state: tried.state, leftMs: leaseMs })
      return { reply: tried.reply }
    }
    return { seen: answer === undefined || answer === false ? undefined : seenIn([name], answer) }
  }

  /** The end of a hold that we know. */
  async #end<R>(
    name: string,
    { known, run, sending }: { known: KnownRow; run: (states: Moment) => R; sending: Sending },
  ): Promise<Outcome<R>> {
    const { table, told } = this.#parts
    const tried = known.state.value === undefined ? undefined : rehearse(name, known.state, run)
    if (tried === undefined || tried.cells.untilMs > 0) return { seen: undefined }
    this.#known.forget(name)
    const row = { ...rowFor(name, tried.cells), was: known.version, message: messageOf(tried.news) }
    const ended = await table.run((dialect) => dialect.end(row), sending.acting()).catch(unlessQuicker)
    if (ended !== true) return { seen: undefined }
    if (tried.news !== undefined) told(tried.news)
    return { reply: tried.reply }
  }

  async #renewKnown({ holds, ttlMs, run }: Renewals, sending: Sending): Promise<ReadonlySet<HeldName>> {
    const { table, clock } = this.#parts
    const rows = holds.flatMap((hold) => {
      const known = this.#known.get(hold.name, clock.now())
      return known !== undefined && onlyRaised(known, hold, run)
        ? [{ hold, known, id: rowOf(hold.name) }]
        : []
    })
    if (rows.length === 0) return new Set()
    const asked = rows.map(({ id, known: { version } }) => ({ id, version }))
    const step = newStep()
    const told = await table
      .run((dialect) => dialect.renew(asked, { ttlMs, step }), sending.acting())
      .catch(unlessQuicker)
    const renewed = told ?? (await this.#thoseAhead(asked, step, sending))
    const done = rows.filter(({ id }) => renewed.has(id))
    for (const { hold, known } of done)
      this.#remember(hold.name, { ...known, version: known.version + step, leftMs: ttlMs })
    return new Set(done.map(({ hold }) => hold))
  }

  /** Which rows a renewal has written, where its answer does not say so. */
  async #thoseAhead(
    asked: readonly { readonly id: RowId; readonly version: number }[],
    step: number,
    sending: Sending,
  ): Promise<ReadonlySet<RowId>> {
    const { table } = this.#parts
    const { rows } = await table.rows(
      asked.map(({ id }) => id),
      sending.looking(),
    )
    const ahead = asked.filter(({ id, version }) => rows.get(id)?.version === version + step)
    return new Set(ahead.map(({ id }) => id))
  }

  async #look(names: readonly string[], sending: Sending): Promise<Seen> {
    const { table } = this.#parts
    return seenIn(names, await table.rows(names.map(rowOf), sending.looking()))
  }

  #decide<R>({ run, alive }: Application<R>, seen: Seen): Decision<R> {
    const { requests } = this.#parts
    const moment = new Moment(seen.nowMs, seen.states, alive)
    const reply = run(moment)
    const { changes } = moment
    const writes = changes.filter(isChanged).map((change) => ({
      change,
      row: rowFor(change.name, encode(requests.tidied(change.name, change.after))),
    }))
    // In one order for all, so that no two transactions wait for each other.
    writes.sort((one, other) => (one.row.id < other.row.id ? -1 : 1))
    const queries = writes.map(
      ({ change, row }): Statement<boolean> =>
        (dialect) =>
          dialect.write(row, seen.rows.get(change.name)?.version, messageOf(change.news)),
    )
    return { reply, seen, changes, writes, queries }
  }

  /** Remembers the rows, tells those who wait, and gives the reply. */
  async #written<R>({ reply, seen, changes, writes }: Decision<R>, sending: Sending): Promise<R> {
    const { told, requests } = this.#parts
    for (const { change, row } of writes) {
      requests.forget(change.name)
      const leftMs = worthUntil(row) - seen.nowMs
      if (leftMs > 0) this.#remember(change.name, { version: row.version, state: change.after, leftMs })
      else this.#known.forget(change.name)
    }
    const written = new Set(writes.map(({ change }) => change))
    for (const change of changes) {
      if (!written.has(change)) this.#rememberSeen(change, seen)
      if (change.news === undefined) continue
      told(change.news)
      if (!written.has(change)) await this.#tell(change.news, sending)
    }
    return reply
  }

  /** Resolves to false if somebody else has written in between. */
  async #send(queries: readonly Statement<boolean>[], sending: Sending): Promise<boolean> {
    const { table } = this.#parts
    const [first, ...others] = queries
    if (first === undefined) return true
    if (others.length > 0) return table.together(queries, sending.writing())
    return (await table.run(first, sending.writing()).catch(unlessQuicker)) === true
  }

  /** A message about a row that stays as it is. It may get lost: who waits looks by itself, too. */
  async #tell(news: News, sending: Sending): Promise<void> {
    const { table } = this.#parts
    const message = messageOf(news)
    const { messages } = table
    if (messages === undefined || message === undefined) return
    await table.run(() => messages.tell(message), sending.looking()).catch(() => undefined)
  }

  #rememberSeen({ name, after }: Change, { nowMs, rows }: Seen): void {
    const row = rows.get(name)
    const leftMs = worthUntil(encode(after)) - nowMs
    if (row !== undefined && leftMs > 0) this.#remember(name, { version: row.version, state: after, leftMs })
  }

  #remember(name: string, { version, state, leftMs }: Omit<KnownRow, 'untilMs'> & { leftMs: number }): void {
    const nowMs = this.#parts.clock.now()
    this.#known.set(name, { version, state: { ...state, expiresAtMs: 1 }, untilMs: nowMs + leftMs }, nowMs)
  }
}

/** A row that its holder has confirmed cannot be written, but a look still tells who has it. @throws anything else */
function unlessInUse(error: unknown): undefined {
  if (!isRowLocked(error)) unlessQuicker(error)
}

/** Whether a renewal does nothing but raise the ends of the row. */
function onlyRaised({ state }: KnownRow, hold: HeldName, run: Renewals['run']): boolean {
  const tried = rehearse(hold.name, state, (states) => run(hold, states))
  return tried?.reply === 'renewed' && tried.cells.text === encode(state).text
}

/** Readers and permits share their row with other holders. Only that is worth a transaction, which holds up all if its program stalls. */
function isShared({ before, after }: Change): boolean {
  return [before.holds, before.permits, after.holds, after.permits].some((map) => (map?.size ?? 0) > 0)
}

function isChanged({ before, after }: Change): boolean {
  if (before.value?.kind === 'foreign') return false
  const [one, other] = [encode(before), encode(after)]
  return one.text !== other.text || one.untilMs !== other.untilMs
}

function rowFor(name: string, cells: Pick<NewRow, 'untilMs' | 'goneMs' | 'text'>): NewRow {
  return { id: rowOf(name), name: shownName(name), version: newVersion(), ...cells }
}

function seenIn(
  names: readonly string[],
  look: { readonly nowMs: number; readonly rows: ReadonlyMap<string, Row> },
): Seen {
  const found = names.flatMap((name) => {
    const row = look.rows.get(rowOf(name))
    return row === undefined ? [] : [[name, row] as const]
  })
  const states = found.map(([name, row]) => [name, decode(row)] as const)
  return { nowMs: look.nowMs, rows: new Map(found), states: new Map(states) }
}

function messageOf(news: News | undefined): Message | undefined {
  if (news === undefined) return undefined
  const { topic, wake } = news
  const channel = channelOf(wake.owner === undefined ? topic : { ...topic, owner: wake.owner })
  return { channel, payload: wake.hint === 'all' ? '1' : '0' }
}
