/** Steps that several remedies need to be safe. */

/** For a remedy that moves the locks to another server, table, file or path. */
export const MOVE_ADVICE =
  'Before you move locks, stop all programs that use them: see "Applying a fix" in docs/doctor.md.'

/** Returns the remedy that changes Redis settings. CONFIG SET reaches no replica, and a restart undoes it. */
export function configRemedy(...settings: readonly string[]): string {
  const commands = settings.map((setting) => `CONFIG SET ${setting}`).join(' and ')
  return `${commands}, on replicas too. Then put the same in each server's configuration, or a restart undoes it.`
}
