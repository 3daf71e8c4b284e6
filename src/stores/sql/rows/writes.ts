/** What all ways to write a decision share. */
import type { ChangedRow } from '../dialects/dialect.ts'
import type { Decision } from './decision.ts'
import { StatementTracker } from './send-tracker.ts'

/** The result of a successful write: the replies that were computed, and the rows that were stored. */
export interface CommittedWrite {
  readonly decision: Decision
  readonly rows: readonly ChangedRow[]
}

/**
 * The result of a write. Nothing was written if it is one of these:
 *
 * - `contended`: another transaction has changed or locked a row.
 * - `abandoned`: callers gave up. That counts neither as a conflict nor as a failed wait for the row.
 */
export type WriteResult = CommittedWrite | 'contended' | 'abandoned'

/** Returns the tracker for the statement that writes a decision. */
export function trackWritingRequests({ results }: Decision): StatementTracker {
  return new StatementTracker(
    results.filter(({ writes }) => writes).map(({ request }) => request),
    'write',
  )
}
