/**
 * The statement that removes and adds the holders of a busy semaphore or read lock. `rows/exchanges.ts` has the safety
 * argument, and `postgres-exchange-rules.ts` what differs between the two objects.
 */
import { NEVER_EXPIRES_MS } from '../../../engine/model/permits.ts'
import type { StatementResult } from '../connections/driver.ts'
import { cellToString, parseSnapshot, type Query, type RowsSnapshot, type Update } from './dialect.ts'
import { reservationIdOf } from './names.ts'
import { RULES, type ExchangeRules } from './postgres-exchange-rules.ts'
import {
  ASYNC_COMMIT,
  ID_PARAMETER,
  limitWait,
  MAX_ASYNC_RELEASE_MS,
  NOW,
  SYNC_COMMIT,
  toArrayLiteral,
} from './postgres.ts'

/** The holders to remove from one object, and those to add afterwards. No id appears twice. */
export interface Exchange extends Pick<Update, 'id' | 'version' | 'notifications'> {
  readonly family: keyof typeof RULES
  /** If set, nobody is notified unless permits are left. */
  readonly isTakeBack: boolean
  readonly returned: readonly string[]
  readonly wanted: readonly {
    /** Holdfast has generated it, so it needs no escaping in JSON. */
    readonly id: string
    /** How many permits its request and all earlier ones want, so that a request gets all or none. 0 for a reader. */
    readonly needs: number
    readonly leaseMs: number
    readonly waitedMs: number
    /** The `permits` option of its request. */
    readonly total: number | undefined
  }[]
}

/** The result of an {@link Exchange}. */
export interface ExchangeResult {
  /** The row before the exchange, its reservation, and the time of the decision. */
  readonly found: RowsSnapshot
  /** The holders that were removed or added. Empty if nothing was written. */
  readonly changed: ReadonlySet<string>
}

/** Other exchanges lock the row for one commit each. A longer wait, as behind `confirm()`, would tie up a connection. */
const ROW_WAIT_MS = 100

/** SQL for the parameters after the row's id, in the order of their values in {@link buildExchange}. */
const VERSION = '$2::bigint'
const RETURNED = '$3::text::text[]'
const CHANNEL = '$4::text'
const PAYLOAD = '$5::text'
const RESERVATION_ID = "decode($6::text, 'hex')"
const WANTED = `json_to_recordset($7::text::json)
  AS w (id text, needs int, "leaseMs" numeric, "waitedMs" numeric, total bigint)`
const LEAST_NEEDS = '$8::int'
const LONGEST_WAIT_MS = '$9::numeric'
const IS_TAKE_BACK = '$10::int = 1'

const texts = new Map<string, string>()

/** Builds the statement for an exchange. It sends at most one notification. */
export function buildExchange(table: string, exchange: Exchange): Query<ExchangeResult> {
  const { id, family, version, returned, wanted, notifications } = exchange
  const { channel = '', payload = '' } = notifications[0] ?? {}
  const values = [id, version, toArrayLiteral(returned), channel, payload]
  const [first] = wanted
  if (first !== undefined) {
    const longestWaitMs = wanted.reduce((ms, { waitedMs }) => Math.max(ms, waitedMs), first.waitedMs)
    values.push(
      reservationIdOf(id),
      JSON.stringify(wanted),
      first.needs,
      longestWaitMs,
      Number(exchange.isTakeBack),
    )
  }
  const takes = first !== undefined
  return {
    text: texts.getOrInsertComputed([family, takes, table].join(), () =>
      buildSql(table, RULES[family], takes),
    ),
    values,
    parse: (result) => parseResult(result, exchange),
  }
}

function parseResult({ rows: [row = []] }: StatementResult, { id, returned }: Exchange): ExchangeResult {
  const [now, version, untilMs, doc, reservation, granted] = row
  const rows = [
    [now, version === null ? null : id, version, untilMs, doc],
    [now, reservation === null ? null : reservationIdOf(id), 0, 0, reservation],
  ]
  const changed = granted === null ? [] : [...returned, ...(cellToString(granted).match(/[^,]+/g) ?? [])]
  return { found: parseSnapshot({ rows, count: rows.length }), changed: new Set(changed) }
}

/**
 * Each step is a CTE of at most one row, except for `leases`. Behind a pooler, the server may plan every statement anew,
 * which costs three times as much as running it. So the steps are flat, and are not inlined into each other. Those that
 * only grants need are constants unless the statement `takes` something.
 */
function buildSql(table: string, rules: ExchangeRules, takes: boolean): string {
  const columns = ['now', 'version', 'until_ms', 'doc'].map(
    (each) => `coalesce(locked.${each}, seen.${each})`,
  )
  return `WITH ${takes ? read(table) : NOTHING_READ}, ${lock(table, rules, takes)}, ${remove(rules)},
    ${takes ? add(rules) : NOTHING_ADDED}, ${decide(rules)}, ${write(table)}
    SELECT ${columns.join(', ')}, seen.reservation, granted, CASE WHEN must_sync IS NOT TRUE THEN ${ASYNC_COMMIT} END
    FROM seen LEFT JOIN locked ON true LEFT JOIN written ON true`
}

/** Step 1: `seen` has the row and its reservation at the start of the statement. */
function read(table: string): string {
  return `seen AS (SELECT ${NOW} AS now, version, until_ms, doc, (SELECT doc FROM ${table}
        WHERE id = ${RESERVATION_ID} AND gone_ms > ${NOW} AND doc LIKE '{"v":%') AS reservation
      FROM (SELECT) AS one LEFT JOIN ${table} ON id = ${ID_PARAMETER})`
}

const NOTHING_READ = `seen AS (SELECT ${NOW} AS now, NULL::bigint AS version, 0 AS until_ms, '' AS doc, NULL::text AS reservation)`

/** A reservation is `[id, waitedMs, permits, expiry]`. Returns SQL for the permits that a caller must leave to it. */
function reservedAgainst(waitedMs: string): string {
  return `CASE WHEN (reservation::json #>> '{v,1}')::numeric > ${waitedMs}
    THEN greatest(0, (reservation::json #>> '{v,2}')::numeric) ELSE 0 END`
}

/**
 * Step 2: `locked` has the row and the time after any wait for it. It is empty if `seen` shows that there is nothing to
 * do, so a refusal only reads. `fields` is NULL unless the row is one for an exchange.
 */
function lock(table: string, { room }: ExchangeRules, takes: boolean): string {
  const mayWrite = `(SELECT ${RETURNED} <> '{}' OR ${LEAST_NEEDS} + ${reservedAgainst(LONGEST_WAIT_MS)} <= ${room} FROM seen)`
  return `locked AS (SELECT *, ${NOW} AS now, ${RETURNED} AS returned,
        CASE WHEN room IS NOT NULL THEN coalesce(nullif(doc, ''), '{}')::json END AS fields
      FROM (SELECT version, until_ms, gone_ms, doc, ${room} AS room FROM ${table}
        WHERE id = ${ID_PARAMETER} AND ${limitWait(ROW_WAIT_MS)} IS NOT NULL AND ${takes ? mayWrite : 'true'} FOR UPDATE) AS t)`
}

/** Step 3: takes the returned holders' leases off the list of `[key, expiry]`. `freed` counts the holders that had one. */
function remove({ list, suffix, holder, isHeld }: ExchangeRules): string {
  return `leases AS MATERIALIZED (SELECT now, entry::text, ${holder} = ANY (returned) AS leaves, (entry ->> 1)::numeric AS end_ms
      FROM locked, json_array_elements(fields -> '${list}') AS entry),
    old AS MATERIALIZED (SELECT count(*) AS held, count(*) FILTER (WHERE leaves AND entry LIKE '%${suffix}",%') AS freed,
        bool_or(leaves AND end_ms > now + ${String(MAX_ASYNC_RELEASE_MS)}) AS ends_long_lease,
        string_agg(entry, ',') FILTER (WHERE NOT leaves) AS kept,
        min(end_ms) FILTER (WHERE NOT leaves) AS first_end_ms, max(end_ms) FILTER (WHERE NOT leaves) AS last_end_ms
      FROM leases WHERE ${isHeld})`
}

/**
 * Step 4: grants the wanted leases that fit. A request is not ordinary if the row mentions its id, as a holder or a
 * tombstone: it is a duplicate, or was undone.
 */
function add({ suffix, roomAfter, admits }: ExchangeRules): string {
  const endMs = `least(now + "leaseMs", ${String(NEVER_EXPIRES_MS)})`
  return `new AS MATERIALIZED (SELECT count(*) AS taken, string_agg(id, ',') AS granted, max(${endMs}) AS new_end_ms,
        string_agg(format('["%s${suffix}",%s]', id, ${endMs}), ',') AS added,
        bool_and(strpos(doc, format('["%s",', id)) = 0 AND ${admits}) AS is_ordinary, ${IS_TAKE_BACK} AS is_take_back
      FROM locked, old, ${WANTED}
      WHERE needs + (SELECT ${reservedAgainst('"waitedMs"')} FROM seen) <= ${roomAfter})`
}

const NOTHING_ADDED = `new AS (SELECT 0 AS taken, NULL::text AS granted, NULL::numeric AS new_end_ms, NULL::text AS added,
  true AS is_ordinary, false AS is_take_back)`

/**
 * Step 5: `decided` has the parts of the new row: its first field, the other fields unchanged, and the leases. It is empty
 * if a returned lease is not held, or a request is not ordinary. Only a grant, or the end of a long lease, waits for the disk.
 */
function decide({ head, headValue, list, untilMs, wakes }: ExchangeRules): string {
  const others = `replace(replace(substr(left(doc, -1), 2),
    concat('"${head}":', fields -> '${head}'), ''), concat(',"${list}":', fields -> '${list}'), '')`
  return `decided AS MATERIALIZED (SELECT '"${head}":' || ${headValue} AS head, nullif(ltrim(${others}, ','), '') AS others,
        '"${list}":[' || nullif(concat_ws(',', kept, added), '') || ']' AS list, ${untilMs} AS new_until_ms,
        now, granted, freed > 0 AND (${wakes}) AS wakes, taken > 0 OR ends_long_lease AS must_sync
      FROM locked, old, new WHERE freed = cardinality(returned) AND is_ordinary IS NOT FALSE AND freed + taken > 0)`
}

/** Step 6: writes the row as the codec would. Its other fields, such as tombstones, may outlast the leases. */
function write(table: string): string {
  return `written AS (UPDATE ${table} AS t SET version = ${VERSION}, until_ms = new_until_ms,
        gone_ms = greatest(new_until_ms, now, CASE WHEN others IS NOT NULL THEN gone_ms END),
        doc = coalesce('{' || nullif(concat_ws(',', head, others, list), '') || '}', '')
      FROM decided WHERE id = ${ID_PARAMETER} RETURNING coalesce(granted, '') AS granted, must_sync, ${SYNC_COMMIT},
        CASE WHEN wakes AND wait_ms > now AND ${CHANNEL} <> '' THEN pg_notify(${CHANNEL}, ${PAYLOAD}) END)`
}
