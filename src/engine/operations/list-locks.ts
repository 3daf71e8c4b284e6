/** What somebody sees who looks at a store from outside. */

/** Looks whether there is a lock under a name, and who has it. */
export interface SurveyLook {
  readonly op: 'survey.look'
  readonly name: string
}

/** A lock that is held. */
export interface SurveyedLock {
  readonly outcome: 'held'
  /** The type as far as the data show it. Fenced and spin locks appear as `lock`, and so does a fair lock without waiters. */
  readonly type: 'lock' | 'fair' | 'read' | 'write' | 'mutex' | 'permits'
  /** The TTL of the lock; -1 if it never expires. */
  readonly ttlMs: number
  /** Owner → hold count. At most 100 permits. */
  readonly holders: ReadonlyMap<string, number>
  /** The first 100 owners that stand in line for a fair lock, in their order. */
  readonly queue: readonly string[]
}

/** What `survey.look` answers; `none`: no lock is held there. */
export type SurveyReply = SurveyedLock | { readonly outcome: 'none' }

/** The operations of looking. */
export type SurveyOperation = SurveyLook

/** The reply to each {@link SurveyOperation}. */
export interface SurveyReplies {
  'survey.look': SurveyReply
}
