import { orphansOf, releasesOf, withoutLaterWaiters } from '../process-bound.ts'
import type { KeyState } from '../../../engine/model/state.ts'
import type { Processes } from '../sqlite-driver.ts'
import { runOperation } from './request.ts'
import { SnapshotStore, type WakeUp } from './snapshot-store.ts'

/**
 * Returns the state of a row without the entries of processes that have ended, and the wake-ups that their
 * releases cause. Like expiry, this holds whether or not the row is written afterwards.
 */
export function releaseOrphans(
  name: string,
  storedState: KeyState,
  { nowMs, processes }: { readonly nowMs: number; readonly processes: Processes | undefined },
): { readonly state: KeyState; readonly wakeUps: readonly WakeUp[] } {
  const wakeUps: WakeUp[] = []
  if (processes === undefined || storedState.processes === undefined) return { state: storedState, wakeUps }
  const remaining = withoutLaterWaiters(storedState, orphansOf(storedState, processes.hasEnded))
  let { state } = remaining
  for (const operation of releasesOf(name, state, remaining.entries)) {
    const store = new SnapshotStore(nowMs, new Map([[name, state]]))
    runOperation(operation, store)
    const change = store.changeOf(name)
    state = change?.after ?? state
    if (change?.wakeUp !== undefined) wakeUps.push(change.wakeUp)
  }
  return { state, wakeUps }
}
