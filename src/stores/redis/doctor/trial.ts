import { abandon, EngineError, newDelivery, type Engine } from '../../../engine/engine.ts'
import type { PrimaryFacts, TrialFailure, Usage } from '../../../engine/facts.ts'
import { messageOf } from '../../../util/errors.ts'
import { withTimeout } from '../../../util/timeouts.ts'
import type { ReplicaTracker } from '../replication/replica-tracker.ts'
import { ACL_REQUIREMENTS, requiredCommands } from './requirements.ts'

/** The parts of the engine that take the trial lock. */
export interface TrialDependencies {
  readonly engine: Pick<Engine, 'execute'>
  readonly replicas: Pick<ReplicaTracker, 'silenceAt'> | undefined
}

/** Matches the ACL's errors inside a script too. */
const ACL_DENIAL = /NOPERM|no permissions|can't (run|access)/i

/** Takes the lock `name` for 1 ms, as a caller would. Resolves to undefined if it is granted. Never rejects. */
export async function tryLock(
  name: string,
  { missingPermissions: missing }: Pick<PrimaryFacts, 'missingPermissions'>,
  options: Usage & { readonly timeoutMs: number; readonly trial: TrialDependencies },
): Promise<TrialFailure | undefined> {
  const { timeoutMs, trial } = options
  const { engine, replicas } = trial
  // A lock would never expire if PEXPIRE were denied, so it is tried only if its commands have been probed.
  const probed = 'value' in missing ? requiredCommands(options) : []
  const type = ACL_REQUIREMENTS.lock.commands.every((command) => probed.includes(command)) ? 'lock' : 'mutex'
  const denied = 'value' in missing ? missing.value.flatMap(({ commands }) => commands) : []
  const lacking = ACL_REQUIREMENTS[type].commands.filter((command) => denied.includes(command))
  if (lacking.length > 0) return { cause: 'permissions', why: `it needs +${lacking.join(' +')}` }
  const [hold, delivery] = [{ name, owner: 'doctor:0' }, newDelivery()]
  try {
    const acquire = { op: `${type}.acquire`, ...hold, count: 1, leaseMs: 1 } as const
    await withTimeout(timeoutMs, engine.execute(acquire, delivery), true)
    // The server would count the expired key until it has swept it.
    const release = { op: `${type}.release`, ...hold, keepMs: 0, tombstoneMs: 0 } as const
    await withTimeout(timeoutMs, engine.execute(release, newDelivery()), true).catch(() => undefined)
    return undefined
  } catch (error) {
    abandon(delivery)
    const isTimeout = !(error instanceof EngineError)
    const why =
      messageOf(error) + (isTimeout && delivery.obstacle !== undefined ? ` (${delivery.obstacle})` : '')
    if (ACL_DENIAL.test(why)) return { cause: 'permissions', why }
    const lacksReplicas = isTimeout
      ? replicas?.silenceAt(name)
      : error.kind === 'unavailable' && error.shortfall
    return { cause: lacksReplicas ? 'replicas' : 'other', why }
  }
}
