/**
 * Keeps [the queues of busy locks](../../engine/model/queue.ts) on PostgreSQL, each in a row beside its lock's. A whole
 * fleet writes that row, so a compare-and-set would keep failing. One statement makes each change instead. It commits
 * asynchronously, because a lost change only disturbs the order.
 */
import { abandonedError, type Delivery } from '../../engine/engine.js'
import type { QueueReplies, QueueUpdate } from '../../engine/operations.js'
import { QUEUE_TTL_MS } from '../../engine/model/queue.js'
import { ignoreWriteConflict } from './connections/errors.js'
import type { Query, RowId } from './dialects/dialect.js'
import { channelOf, escapeName, newVersion, queueIdOf, rowIdOf } from './dialects/names.js'
import { ASYNC_COMMIT, ID_PARAMETER, limitWait, NOW } from './dialects/postgres.js'
import { decodeQueue, QUEUE_ENTRY, QUEUE_FORMAT } from './rows/codec.js'
import type { Table } from './table.js'

type Reply = QueueReplies['queue.update']

/** The statements of other waiters lock the row only for a moment. */
const ROW_WAIT_MS = 500
const END_MS = `${NOW} + ${String(QUEUE_TTL_MS)}`

/** Executes the operations on queues. */
export class QueueRows {
  readonly #table: Table
  /** The last unfinished update of each row. The next one waits for it, because a leave must not pass its join. */
  readonly #lastUpdates = new Map<RowId, Promise<unknown>>()

  constructor(table: Table) {
    this.#table = table
  }

  async update(operation: QueueUpdate, delivery: Delivery): Promise<Reply> {
    const id = queueIdOf(rowIdOf(operation.name))
    const run = (): Promise<Reply> => this.#run(id, operation, delivery)
    const update = this.#lastUpdates.get(id)?.then(run, run) ?? run()
    this.#lastUpdates.set(id, update)
    try {
      return await update
    } finally {
      if (this.#lastUpdates.get(id) === update) this.#lastUpdates.delete(id)
    }
  }

  async #run(id: RowId, operation: QueueUpdate, delivery: Delivery): Promise<Reply> {
    const build = operation.action === 'join' ? buildJoin : buildLeave
    while (!delivery.abandoned)
      try {
        return await this.#table.run(({ table }) => build(table, id, operation), { delivery })
      } catch (error) {
        ignoreWriteConflict(error)
      }
    throw abandonedError()
  }
}

/** Returns SQL for the entries of the row `t`, as `waiter:sinceMs`. An expired queue has none. */
function entriesOf(t: string): string {
  return `(string_to_array(CASE WHEN ${t}.gone_ms > ${NOW} THEN ${t}.doc END, ' '))[3:]`
}

/** All times have the same number of digits, so they are compared as text, which cannot fail on a damaged row. */
function buildJoin(table: string, id: RowId, { name, waiter, waitedMs }: QueueUpdate): Query<Reply> {
  return {
    text: `INSERT INTO ${table} AS t (id, name, version, until_ms, gone_ms, doc)
      SELECT ${ID_PARAMETER}, $2::text, $3::bigint, 0, v.end_ms,
        concat('${QUEUE_FORMAT}', v.end_ms, ' ', $4::text, ':', v.end_ms - $5::bigint)
      FROM (SELECT ${END_MS} AS end_ms, ${limitWait(ROW_WAIT_MS)}) AS v
      ON CONFLICT (id) DO UPDATE SET version = excluded.version, gone_ms = excluded.gone_ms, doc = (
        SELECT concat('${QUEUE_FORMAT}', excluded.gone_ms, ' ', string_agg(waiter || ':' || since, ' ' ORDER BY since COLLATE "C", n))
        FROM (SELECT DISTINCT ON (1) split_part(entry, ':', 1) AS waiter, split_part(entry, ':', 2) AS since, n
          FROM unnest(${entriesOf('t')} || split_part(excluded.doc, ' ', 3)) WITH ORDINALITY AS e (entry, n)
          WHERE entry ~ '${QUEUE_ENTRY.source}' ORDER BY 1, n) AS entries)
      RETURNING doc, ${ASYNC_COMMIT}`,
    values: [id, escapeName(name), newVersion(), waiter, QUEUE_TTL_MS + waitedMs],
    parse: ({ rows }) => {
      const waiters = decodeQueue(String(rows[0]?.[0]))?.entries.map((entry) => entry.waiter) ?? []
      return { outcome: 'joined', ahead: Math.max(0, waiters.indexOf(waiter)), first: waiters[0] ?? waiter }
    },
  }
}

function buildLeave(table: string, id: RowId, { family, name, waiter, action }: QueueUpdate): Query<Reply> {
  const channels = [channelOf({ family, name }), channelOf({ family, name, waiter: '' })]
  return {
    text: `WITH locked AS (SELECT id, ${entriesOf('t')} AS entries FROM ${table} AS t
          WHERE id = ${ID_PARAMETER} AND ${limitWait(ROW_WAIT_MS)} IS NOT NULL FOR UPDATE),
        v AS (SELECT id, n, ${END_MS} AS end_ms,
            CASE WHEN $4::text = 'leave' THEN entries[:n - 1] END || entries[n + 1:] AS entries
          FROM locked, unnest(entries) WITH ORDINALITY AS e (entry, n) WHERE split_part(entry, ':', 1) = $3::text),
        written AS (UPDATE ${table} AS t SET version = $2::bigint, gone_ms = v.end_ms, doc = CASE WHEN v.entries[1] IS NULL
            THEN '' ELSE concat('${QUEUE_FORMAT}', v.end_ms, ' ', array_to_string(v.entries, ' ')) END
          FROM v WHERE t.id = v.id RETURNING v.n, substring(v.entries[1] FROM '^[0-9a-f]+') AS first)
      SELECT ${ASYNC_COMMIT}, CASE
          WHEN n = 1 AND first IS NOT NULL THEN pg_notify(left($6::text || first, 63), '0')::text
          WHEN n IS NULL OR n > 1 AND $4::text = 'skip' THEN pg_notify($5::text, '1')::text END
        FROM (SELECT 1) AS one LEFT JOIN written ON true`,
    values: [id, newVersion(), waiter, action, ...channels],
    parse: () => ({ outcome: 'left' }),
  }
}
