/** Runs the races of races.ts on SQL databases, with the slow process stopped at each stage of a write. */
import { describe, expect, vi } from 'vitest'
import { isContended } from '../../../src/stores/sql/connections/errors.ts'
import { rowIdOf } from '../../../src/stores/sql/dialects/names.ts'
import { Table, type StatementOptions } from '../../../src/stores/sql/table.ts'
import type { Statement } from '../../../src/stores/sql/dialects/dialect.ts'
import { Gate, TrackedPromise } from '../../contract/concurrency.ts'
import { startForSuite } from '../../contract/servers.ts'
import { AdminClient } from '../../contract/sql-environment.ts'
import { eventually } from '../../support/eventually.ts'
import { answersSuite } from '../answers.ts'
import { BUSY_READ_LOCK_RACES } from './busy-read-lock-races.ts'
import { BUSY_SEMAPHORE_RACES } from './busy-semaphore-races.ts'
import { openFixture, POSTGRES, type DatabaseProfile } from './fixture.ts'
import { WAITLIST_RACES } from './waitlist-races.ts'
import { connectRacers, declareRaces, ROW_RACES, type Overtake, type Race } from './races.ts'

/** One name alone, and a batch. */
export const SIZES = [1, 2]
/** After this many more requests, the fast process has tried to write and is only retrying. */
const REQUESTS_WHEN_REFUSED = 6

/** Triggers that stop the writes of the user `plain` while the test holds the lock of their stage. */
interface Triggers {
  /** The clause of CREATE TRIGGER for each stage. */
  readonly stages: Readonly<Record<string, readonly [timing: string, level: string]>>
  readonly create: (stage: number, timing: string, level: string) => readonly string[]
  readonly close: (stage: number) => string
  readonly open: (stage: number) => string
  /** Queries for the number of statements that wait in a trigger, and for a row. */
  readonly stoppedQuery: string
  readonly blockedQuery: string
}

const ROW_STAGES = {
  'between its check and its write': ['BEFORE', 'ROW'],
  'between its write and its commit': ['AFTER', 'ROW'],
} as const

const POSTGRES_TRIGGERS: Triggers = {
  stages: { 'after its statement has taken a snapshot': ['BEFORE', 'STATEMENT'], ...ROW_STAGES },
  create: (stage, timing, level) => [
    `CREATE FUNCTION stop_${stage}() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS
      'BEGIN PERFORM pg_advisory_xact_lock_shared(${stage}); RETURN coalesce(NEW, OLD); END'`,
    `CREATE TRIGGER stop_${stage} ${timing} INSERT OR UPDATE OR DELETE ON holdfast_locks
      FOR EACH ${level} WHEN (session_user = 'plain') EXECUTE FUNCTION stop_${stage}()`,
  ],
  close: (stage) => `SELECT pg_advisory_lock(${stage})`,
  open: (stage) => `SELECT pg_advisory_unlock(${stage})`,
  stoppedQuery: "SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'advisory'",
  blockedQuery: "SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype <> 'advisory'",
}

const MYSQL_TRIGGERS: Triggers = {
  stages: ROW_STAGES,
  create: (stage, timing) =>
    ['INSERT', 'UPDATE', 'DELETE'].map(
      (event) => `CREATE TRIGGER stop_${stage}_${event} ${timing} ${event} ON holdfast_locks FOR EACH ROW
        IF USER() LIKE 'plain@%' THEN DO GET_LOCK('stop ${stage}', 60); DO RELEASE_LOCK('stop ${stage}'); END IF`,
    ),
  close: (stage) => `DO GET_LOCK('stop ${stage}', 60)`,
  open: (stage) => `DO RELEASE_LOCK('stop ${stage}')`,
  stoppedQuery: "SELECT count(*) FROM information_schema.processlist WHERE state = 'User lock'",
  blockedQuery:
    "SELECT count FROM information_schema.innodb_metrics WHERE name = 'lock_row_lock_current_waits'",
}

/** Stops the slow process after it has decided what to write, and before it sends the statement. */
export const overtakeBeforeSending: Overtake = async (slow, fast) => {
  const [stopped, resumed] = [new Gate(), new Gate()]
  // `run` sends the writes. Rows are read through other methods.
  const spy = vi.spyOn(Table.prototype, 'run')
  spy.mockImplementation(async function (
    this: Table,
    statement: Statement<unknown>,
    options?: StatementOptions,
  ) {
    spy.mockRestore()
    stopped.open()
    await resumed.opened
    return this.run(statement, options)
  })
  await Promise.all([slow(), stopped.opened.then(fast).finally(() => resumed.open())])
}

/** Returns the races for every row, and that of the sweeper, which has listed a free lock's row as stale. */
export function racesWithSweeper(sweeperTable: () => Table): Record<string, Race> {
  const sweep: Race = async ({ fast, observer }, name) => {
    await fast.lock(name).using(() => undefined)
    const { rows } = await sweeperTable().readRows([rowIdOf(name)])
    const stale = Array.from(rows, ([id, { version }]) => ({ id, version }))
    return {
      slow: () =>
        sweeperTable()
          .run((dialect) => dialect.remove(stale))
          .catch((error: unknown) => expect(isContended(error)).toBe(true)),
      fast: () => fast.lock(name).acquire(),
      check: async () => expect(await observer.lock(name).tryAcquire()).toBeNull(),
    }
  }
  return { ...ROW_RACES, 'the sweeper does not delete a row that has just been acquired': sweep }
}

/** Connects the slow process and the sweeper as the user `plain`, and the fast process through a proxy. */
async function openStage(profile: DatabaseProfile, triggers: Triggers) {
  const fixture = await openFixture(profile)
  const createTriggers = Object.values(triggers.stages).flatMap((clause, i) => triggers.create(i, ...clause))
  for (const statement of [...profile.createUnprivilegedUser, ...createTriggers])
    await fixture.query(statement)
  const { cable, url } = await fixture.cable()
  const slowUrl = fixture.unprivilegedUrl()
  // MySQL's first login of a user needs the server's public key, which the client does not fetch by default.
  const firstLogin = await fixture.openPool(slowUrl, profile.firstLoginOptions).checkOut()
  firstLogin.release()
  const sweeper = await AdminClient.open({ openPool: () => profile.openPool(slowUrl) })
  fixture.defer(() => sweeper[Symbol.asyncDispose]())
  const racers = await connectRacers({ slow: slowUrl, fast: url, others: fixture.server.url })
  fixture.defer(() => racers[Symbol.asyncDispose]())
  return { fixture, cable, sweeper, racers, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

/** Declares the races on one database server. */
export function raceFaults(profile: DatabaseProfile): void {
  const triggers = profile === POSTGRES ? POSTGRES_TRIGGERS : MYSQL_TRIGGERS
  const stage = startForSuite(() => openStage(profile, triggers))

  const overtakeInTrigger =
    (index: number): Overtake =>
    async (slow, fast) => {
      const { fixture, cable } = stage()
      const isAny = async (query: string) => (await fixture.queryNumber(query)) > 0
      await fixture.query(triggers.close(index))
      const calls = [new TrackedPromise(slow())]
      try {
        await eventually(() => isAny(triggers.stoppedQuery), 'the slow write has stopped')
        const refusedAt = cable.sent.length + REQUESTS_WHEN_REFUSED
        const overtaking = new TrackedPromise(fast())
        calls.push(overtaking)
        await eventually(
          () =>
            overtaking.state !== 'pending' || cable.sent.length >= refusedAt || isAny(triggers.blockedQuery),
          'the fast call has ended, or cannot proceed',
        )
      } finally {
        await fixture.query(triggers.open(index))
      }
      await Promise.all(calls.map(({ promise }) => promise))
    }

  const stages = Object.keys(triggers.stages).map((when, i) => [when, overtakeInTrigger(i)] as const)
  // PostgreSQL's first trigger stops a write before it has locked anything. MySQL has no such trigger.
  if (profile !== POSTGRES) stages.unshift(['before it sends its write', overtakeBeforeSending])
  for (const [when, overtake] of stages)
    describe(`on ${profile.name}, if a process is overtaken ${when}`, () => {
      const races = {
        ...racesWithSweeper(() => stage().sweeper.table),
        ...(profile === POSTGRES ? WAITLIST_RACES : {}),
      }
      declareRaces(races, { racers: () => stage().racers, overtake, sizes: SIZES })
      // Exchanges and patches share no statements.
      declareRaces(
        { ...BUSY_SEMAPHORE_RACES, ...BUSY_READ_LOCK_RACES },
        { racers: () => stage().racers, overtake, sizes: [1] },
      )
    })
  // With one connection, the exchanges have the same order in every trial.
  answersSuite(() => stage().fixture.server, { connections: 1 })
}
