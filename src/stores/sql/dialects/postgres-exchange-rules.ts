/** The rules of the model that an exchange needs, in SQL. They use the columns that `postgres-exchange.ts` defines. */
import { HOLD_INFIX, POLL_INTERVAL_MS } from '../../../engine/model/read-write.ts'
import { FOREVER_MS, MAX_EXPIRY_MS } from './dialect.ts'

/** What an exchange must know about one kind of object. The members from `holder` on are SQL expressions. */
export interface ExchangeRules {
  /** The first field of `doc`. */
  readonly head: string
  /** The field that lists the leases. */
  readonly list: string
  /** What follows a holder's id in the key of its first lease. */
  readonly suffix: string
  /** The id of the holder of an `entry` in that list. */
  readonly holder: string
  /** What a caller's `needs` may be at most. NULL if the row is not one for an exchange. */
  readonly room: string
  /** The same once `freed` leases have ended. */
  readonly roomAfter: string
  /** Whether a lease that lasts until `end_ms` still counts. The others are dropped from the list. */
  readonly isHeld: string
  /** Whether the model would grant a wanted lease that fits, without any other change. */
  readonly admits: string
  /** The new value of `head`, or NULL to leave that field out. */
  readonly headValue: string
  readonly untilMs: string
  /** Whether a release wakes the waiters. */
  readonly wakes: string
}

/**
 * `c` counts the available permits, and must neither expire nor overflow. Nothing is granted if the model would reclaim an
 * expired permit, or if a caller's option would change the total or its record `k`. That record is `[option]`,
 * `[option, end of the cap]`, or `[null]` for a total that no option changes.
 */
const PERMITS: ExchangeRules = {
  head: 'c',
  list: 'p',
  suffix: '',
  holder: 'entry ->> 0',
  room: `CASE WHEN until_ms = ${String(FOREVER_MS)} AND left(doc, 30) ~ '^[{]"c":-?[0-9]{1,15}[,}]'
    THEN rtrim(split_part(substr(doc, 6, 17), ',', 1), '}')::bigint END`,
  roomAfter: 'room + freed',
  isHeld: 'true',
  admits: `coalesce(first_end_ms > now, true) AND CASE
    WHEN total IS NULL OR strpos(doc, '"k":[null]') > 0 THEN true
    WHEN (fields #>> '{k,0}')::bigint = room + held
      THEN total >= room + held AND coalesce((fields #>> '{k,1}')::numeric > now, total = room + held)
    ELSE total <> room + held END`,
  headValue: '(room + freed - taken)::text',
  untilMs: 'until_ms',
  wakes: 'NOT is_take_back OR room + freed > taken',
}

/**
 * `r` lists the readers as `[id, hold count]`. A row without it is free if it is empty or starts with tombstones. Readers
 * need no permits, and pass a reservation of one, which is another reader's.
 */
const READERS: ExchangeRules = {
  head: 'r',
  list: 'h',
  suffix: `${HOLD_INFIX}1`,
  holder: `split_part(entry ->> 0, '${HOLD_INFIX}', 1)`,
  room: `CASE WHEN left(doc, 5) IN ('', '{"r":', '{"t":') AND until_ms < ${String(MAX_EXPIRY_MS)} THEN 1 END`,
  roomAfter: 'room',
  isHeld: 'end_ms > now',
  admits: 'true',
  // The entry of a reader whose lease has expired stays until the lock is free.
  headValue: `('[' || nullif(concat_ws(',',
    (SELECT string_agg(entry::text, ',') FROM json_array_elements(fields -> 'r') AS entry
      WHERE kept IS NOT NULL AND entry ->> 0 <> ALL (returned)),
    '["' || replace(granted, ',', '",1],["') || '",1]'), '') || ']')`,
  untilMs: 'ceil(greatest(last_end_ms, new_end_ms, 0))',
  wakes: `coalesce(last_end_ms, 0) < least(until_ms, now + ${String(POLL_INTERVAL_MS)})`,
}

/** The rules for each family of objects. */
export const RULES: Readonly<Record<'semaphore' | 'read-write', ExchangeRules>> = {
  semaphore: PERMITS,
  'read-write': READERS,
}
