/**
 * The operations of the spin lock: a re-entrant lock whose release publishes no wake-up. Otherwise it uses `lock.*`.
 */
import type { ForceReleaseRequest, ForceReleaseReply, ReleaseRequest, ReleaseReply } from './common.js'

/** The operations that the spin lock does not share with the re-entrant lock. */
export type SpinOperation = ReleaseRequest<'spin.release'> | ForceReleaseRequest<'spin.force'>

/** The reply to each {@link SpinOperation}. */
export interface SpinReplies {
  'spin.release': ReleaseReply
  'spin.force': ForceReleaseReply
}
