/** Steps that several remedies need to be safe. */

/** For a remedy that moves the locks to another server, table, file or path. */
export const MOVE_ADVICE =
  'Before you move locks, stop all programs that use them: see "Applying a fix" in docs/reference/doctor.md.'

/** For a remedy that changes a Redis user. */
export const KEEP_ACL_ADVICE = 'Do so on every server, and in its configuration, or a restart undoes it.'

/** A Redis that is configured for AOF ignores its snapshot, so the file must be complete first. */
export const ENABLE_AOF_REMEDY =
  "CONFIG SET appendonly yes, on replicas too. Wait until INFO persistence shows aof_rewrite_scheduled:0, aof_rewrite_in_progress:0 and aof_last_bgrewrite_status:ok. Only then put the setting in each server's configuration, or the server restarts empty."

/** A cache must keep evicting, so that case comes first. */
export const NO_EVICTION_REMEDY: string = `if this server is a cache, keep locks on another. ${MOVE_ADVICE} Otherwise, ${configRemedy('maxmemory-policy noeviction')} A full server then refuses every application's new data.`

/** Returns the remedy that changes Redis settings. CONFIG SET reaches no replica, and a restart undoes it. */
export function configRemedy(...settings: readonly string[]): string {
  const commands = settings.map((setting) => `CONFIG SET ${setting}`).join(' and ')
  return `${commands}, on replicas too. Then put the same in each server's configuration, or a restart undoes it.`
}
