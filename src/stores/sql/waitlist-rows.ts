/**
 * Keeps [the waitlists of busy locks](../../engine/model/waitlist.ts) on PostgreSQL, each in a row beside its lock's. A
 * whole fleet writes that row, so a compare-and-set would keep failing. One statement makes each change instead. It
 * commits asynchronously, because a lost change only disturbs the order.
 */
import { abandonedError, newDelivery, type Delivery } from '../../engine/engine.ts'
import { updateAfter, WAITLIST_TTL_MS } from '../../engine/model/waitlist.ts'
import type {
  WaitlistedAcquire,
  WaitlistRank,
  WaitlistReplies,
  WaitlistUpdate,
} from '../../engine/operations.ts'
import { ignoreWriteConflict } from './connections/errors.ts'
import type { Query, RowId } from './dialects/dialect.ts'
import { channelOf, escapeName, newVersion, rowIdOf, waitlistIdOf } from './dialects/names.ts'
import { ASYNC_COMMIT, ID_PARAMETER, limitWait, NOW } from './dialects/postgres.ts'
import { WAITLIST_ENTRY, WAITLIST_FORMAT } from './rows/codec.ts'
import type { Table } from './table.ts'

type Reply = WaitlistReplies['waitlist.update']
type AttemptReply = WaitlistRank & { readonly outcome: string }

/** The statements of other waiters lock the row only for a moment. */
const ROW_WAIT_MS = 500

/** Executes the operations on waitlists. */
export class WaitlistRows {
  readonly #table: Table
  /** The last unfinished update of each row. The next one waits for it, because a leave must not pass its join. */
  readonly #lastUpdates = new Map<RowId, Promise<unknown>>()

  constructor(table: Table) {
    this.#table = table
  }

  /** Follows an attempt with its update, unless the reply has a rank because there is nothing to write. */
  async follow(attempt: WaitlistedAcquire, reply: AttemptReply, delivery: Delivery): Promise<AttemptReply> {
    const update = updateAfter(attempt, reply.outcome)
    if (update === undefined || reply.ahead !== undefined) return reply
    const isGrant = update.event === 'granted'
    const updated = this.update(update, isGrant ? newDelivery() : delivery).catch(() => undefined)
    return isGrant ? reply : { ...reply, ahead: (await updated)?.ahead }
  }

  async update(operation: WaitlistUpdate, delivery: Delivery): Promise<Reply> {
    const id = waitlistIdOf(rowIdOf(operation.name))
    const run = (): Promise<Reply> => this.#run(id, operation, delivery)
    const update = this.#lastUpdates.get(id)?.then(run, run) ?? run()
    this.#lastUpdates.set(id, update)
    try {
      return await update
    } finally {
      if (this.#lastUpdates.get(id) === update) this.#lastUpdates.delete(id)
    }
  }

  async #run(id: RowId, operation: WaitlistUpdate, delivery: Delivery): Promise<Reply> {
    while (!delivery.abandoned)
      try {
        const ahead = await this.#table.run(({ table }) => buildUpdate(table, id, operation), { delivery })
        if (ahead !== undefined) return { outcome: 'updated', ahead }
      } catch (error) {
        ignoreWriteConflict(error)
      }
    throw abandonedError()
  }
}

/**
 * Builds the statement that applies the model's `updateWaitlist`. It returns the number of waiters ahead, or undefined
 * if another statement has created the row in the meantime. All times of entries have the same number of digits, so
 * they are compared as text, which cannot fail on a damaged row.
 */
function buildUpdate(table: string, id: RowId, update: WaitlistUpdate): Query<number | undefined> {
  const { family, name, waiter, event, waitedMs, silenceMs, answerMs } = update
  const channel = channelOf({ family, name, waiter: '' })
  return {
    text: `WITH locked AS (SELECT gone_ms, string_to_array(doc, ' ') AS parts FROM ${table}
          WHERE id = ${ID_PARAMETER} AND ${limitWait(ROW_WAIT_MS)} IS NOT NULL FOR UPDATE),
        clock AS MATERIALIZED (SELECT (SELECT count(*) FROM locked) AS found, ${NOW} AS now),
        stored AS (SELECT now, now + ${String(WAITLIST_TTL_MS)} AS new_end, gone_ms, parts[4:] AS entries,
            coalesce(parts[3] = 'asked', false) AS is_asked, $5::text IN ('busy', 'reserved') AS stays
          FROM clock LEFT JOIN locked ON gone_ms > now),
        listed AS (SELECT *, row_number() OVER (ORDER BY since COLLATE "C", position) AS n
          FROM (SELECT DISTINCT ON (1) split_part(entry, ':', 1) AS waiter, split_part(entry, ':', 2) AS since, entry,
              position, position > coalesce(cardinality(entries), 0) AS is_new
            FROM stored, unnest(entries || CASE WHEN stays THEN $4::text || ':' || now - $6::bigint END)
              WITH ORDINALITY AS e (entry, position)
            WHERE entry ~ '${WAITLIST_ENTRY.source}' ORDER BY 1, position) AS entries),
        decided AS (SELECT stored.*, n AS place, CASE
              WHEN NOT stays THEN CASE WHEN n = 1 AND $5::text = 'granted' THEN 'heard' END
              WHEN n = 1 THEN CASE WHEN is_asked OR is_new OR quiet >= $7::bigint THEN 'heard' END
              WHEN is_asked THEN CASE WHEN quiet >= $8::bigint THEN 'heard' END
              WHEN $5::text = 'reserved' OR quiet >= $7::bigint THEN 'asked' END AS state
          FROM stored, abs(new_end - gone_ms) AS quiet, listed WHERE waiter = $4::text),
        result AS (SELECT *, CASE WHEN state = 'heard' THEN place ELSE 1 END AS start,
            CASE WHEN state IS NULL THEN gone_ms ELSE new_end END AS end_ms FROM decided),
        written AS (INSERT INTO ${table} AS t (id, name, version, until_ms, gone_ms, doc)
          SELECT ${ID_PARAMETER}, $2::text, $3::bigint, 0, end_ms, coalesce('${WAITLIST_FORMAT}' || end_ms || ' '
              || coalesce(state, CASE WHEN is_asked THEN 'asked' ELSE 'heard' END) || ' '
              || (SELECT string_agg(entry, ' ' ORDER BY n) FROM listed WHERE n >= start AND (stays OR n <> place)), '')
            FROM result
          ON CONFLICT (id) DO UPDATE SET version = excluded.version, gone_ms = excluded.gone_ms, doc = excluded.doc
            WHERE EXISTS (SELECT FROM locked) RETURNING ${ASYNC_COMMIT})
      SELECT CASE WHEN stays THEN place - start ELSE 0 END, (SELECT count(pg_notify(left($9::text || waiter, 63), '0'))
          FROM listed WHERE n < start OR n = 1 AND state = 'asked' OR n = 2 AND place = 1 AND NOT stays)
        FROM result, written`,
    values: [id, escapeName(name), newVersion(), waiter, event, waitedMs, silenceMs, answerMs, channel],
    parse: ({ rows: [row] }) => {
      if (row !== undefined) return Number(row[0])
      return event === 'granted' || event === 'left' ? 0 : undefined
    },
  }
}
