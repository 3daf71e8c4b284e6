/** The spin lock: the re-entrant lock, whose end nobody is told of. All other operations are the lock's. */
import type { ForceRequest, ForceReply, ReleaseRequest, ReleaseReply } from './common.js'

/** The operations of the spin lock that are not the lock's. */
export type SpinOperation = ReleaseRequest<'spin.release'> | ForceRequest<'spin.force'>

/** The reply to each {@link SpinOperation}. */
export interface SpinReplies {
  'spin.release': ReleaseReply
  'spin.force': ForceReply
}
