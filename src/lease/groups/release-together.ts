import type { ReleaseOutcome } from '../../diagnostics.js'
import { newDelivery } from '../../engine/engine.js'
import { ENTOMB_MS } from '../hold/compensation.js'
import type { HeldLease } from '../hold/lease.js'
import { endHold, judge, persist } from '../hold/release.js'
import type { HoldRuntime } from '../hold/hold-runtime.js'
import type { Hold } from '../hold/hold.js'

/** An owner of one lock that is ended together with others. */
interface Ending {
  readonly runtime: HoldRuntime
  readonly hold: Hold
  readonly settle: (outcome: ReleaseOutcome | Promise<ReleaseOutcome>) => void
}

/**
 * Releases several leases; owners of re-entrant locks whose keys share a slot are ended by one script. Never
 * rejects.
 */
export function releaseTogether(leases: readonly HeldLease[]): readonly Promise<ReleaseOutcome>[] {
  const groups = new Map<string, Ending[]>()
  const outcomes = leases.map((lease) =>
    lease.releaseBy((runtime, hold) => {
      if (!plain(hold)) return endHold(runtime, hold)
      return new Promise((settle) => {
        const key = `${runtime.clientId} ${hold.owner} ${runtime.commands.engine.batchKey(hold.target.name)}`
        const group = groups.get(key)
        if (group === undefined) groups.set(key, [{ runtime, hold, settle }])
        else group.push({ runtime, hold, settle })
      })
    }),
  )
  for (const group of groups.values()) endAll(group)
  return outcomes
}

/** Whether the hold needs no special handling and can be released in a batch. */
function plain(hold: Hold): boolean {
  return hold.target.type === 'lock' && hold.lossReason === undefined && hold.keepMs === 0 && hold.idle
}

function endAll(group: readonly Ending[]): void {
  const [first] = group
  if (first === undefined) return
  if (group.length === 1) first.settle(endHold(first.runtime, first.hold))
  else endByScript(first.runtime, first.hold.owner, group)
}

function endByScript(runtime: HoldRuntime, owner: string, group: readonly Ending[]): void {
  const { commands, clock } = runtime
  const names = group.map(({ hold }) => hold.target.name)
  const entombMs = group.some(({ hold }) => !hold.once || hold.frozen) ? ENTOMB_MS : 0
  const delivery = newDelivery()
  const send = { deadlineMs: clock.now() + commands.timeoutMs, keepAlive: true }
  commands.send({ op: 'multi.release', names, owner, entombMs }, delivery, send).then(
    ({ results }) => {
      const nowMs = clock.now()
      group.forEach(({ hold, settle }, i) => {
        settle(judge(hold, { outcome: results[i] ?? 'gone' }, { delivery, nowMs }))
      })
    },
    (error: unknown) => {
      // Retry each hold separately. The copied delivery remembers that the batch may have been sent.
      for (const { hold, settle } of group)
        settle(persist({ runtime, hold, entombMs, delivery: { ...delivery } }, send, error))
    },
  )
}
