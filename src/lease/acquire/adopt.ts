/** Takes over a detached lock with its ticket. */
import { abbreviate } from '../../util/abbreviate.ts'
import { EngineError } from '../../engine/engine.ts'
import type { LockTransfer } from '../../engine/operations.ts'
import { printable } from '../../identity.ts'
import { rejectUnknownKeys } from '../../options/option-checks.ts'
import { resolveAcquireOptions, type AcquireOptions } from '../../options/options.ts'
import { publishGranted, publishTimeout } from '../commands/call-events.ts'
import { maybeApplied } from '../commands/failures.ts'
import { RetriedRequest, type Send } from '../commands/request.ts'
import { checkCallMayStart, runCall } from '../commands/run-call.ts'
import { RETRY_MARGIN_MS, TOMBSTONE_MS } from '../hold/compensation.ts'
import { sendTransfer, unsupportedStoreReason } from '../hold/detach.ts'
import { wallOffset } from '../hold/deadline.ts'
import type { HeldLease, Lease } from '../hold/lease.ts'
import { bindIf, endsWithProcess } from '../targets/process-bound.ts'
import { typeOf } from '../targets/target.ts'
import { parseTicket, storeOf, type Ticket } from '../targets/ticket.ts'
import { LockCall } from '../waiting/lock-call.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import { createLease, leaseMsOf, throwIfLeaseTooShort } from './attempt.ts'
import { invalidTokenError, wrongLockTypeError } from './holders.ts'

/** Options of `holdfast.adopt()`. They work as for `acquire`, but `defaults.leaseTime` does not apply. */
export type AdoptOptions = Pick<AcquireOptions, 'leaseTime' | 'renew' | 'maxHold' | 'signal'>

/** The lease that `holdfast.adopt()` returns. */
export interface AdoptedLease extends Lease {
  /** For a fenced lock, a fencing token above that of the detached lease. Otherwise undefined. */
  readonly token?: number
}

const ADOPT_OPTION_KEYS: ReadonlySet<string> = new Set<keyof AdoptOptions>([
  'leaseTime',
  'renew',
  'maxHold',
  'signal',
])

/** The undo operations of this process that the store has not answered yet. */
const pendingUndos = new Set<LockTransfer>()

/** Implements `Holdfast.adopt`. `storedNameOf` maps a lock's name to its name in the store. */
export async function adopt(
  runtime: LockRuntime,
  { ticket: text, options }: { readonly ticket: string; readonly options: AdoptOptions },
  storedNameOf: (displayName: string) => string,
): Promise<AdoptedLease | null> {
  const ticket = checkTicket(runtime, parseTicket(text), storedNameOf)
  rejectUnknownKeys(options, ADOPT_OPTION_KEYS, 'adopt options')
  const resolvedOptions = resolveAcquireOptions(options, { ...runtime.settings, leaseTime: undefined }, true)
  checkCallMayStart(runtime, { displayName: ticket.target.displayName, options: resolvedOptions })
  const call = new LockCall(ticket.target, resolvedOptions, {
    clock: runtime.clock,
    owner: runtime.newOwner(),
  })
  return runCall(runtime, call, async () => {
    const lease = await takeOver(runtime, call, ticket)
    if (lease === null) publishTimeout(runtime, call)
    else {
      publishGranted(runtime, call, { owner: lease.owner, holdCount: 1, token: lease.hold.token })
      lease.recordCallSite(call)
    }
    return lease
  })
}

/** Refuses a ticket that this instance could never adopt, which `null` would misreport as expired. */
function checkTicket(runtime: LockRuntime, ticket: Ticket, storedNameOf: (name: string) => string): Ticket {
  const { engine } = runtime.commands
  const { name, displayName } = ticket.target
  const refuse = (reason: string): never => {
    throw new TypeError(
      printable(`The ticket for '${abbreviate(displayName)}' cannot be adopted here: ${reason}`),
    )
  }
  const storeReason = unsupportedStoreReason(engine)
  if (storeReason !== undefined) refuse(storeReason)
  if (ticket.store !== storeOf(engine))
    refuse(`its lock is on ${abbreviate(ticket.store)}, but this Holdfast uses ${storeOf(engine)}`)
  const ownName = storedNameOf(displayName)
  if (ownName !== name)
    refuse(
      `its lock is stored as '${abbreviate(name)}', but this Holdfast uses '${abbreviate(ownName)}'. Use the same keyPrefix and nameMapper`,
    )
  return ticket
}

async function takeOver(runtime: LockRuntime, call: LockCall, ticket: Ticket): Promise<HeldLease | null> {
  const { target } = call
  // An earlier call of this process may have taken the lock without learning of it. Undo that first, or this
  // call would report the ticket as already adopted.
  for (const undo of pendingUndos)
    if (undo.nextOwner === ticket.owner) await sendTransfer(runtime, undo, call)
  const ttlMs = leaseMsOf(runtime, call)
  const wallOffsetMs = wallOffset(runtime.clock)
  const operation = bindIf<LockTransfer>(endsWithProcess(runtime, call.options), {
    op: 'lock.transfer',
    name: target.name,
    owner: ticket.owner,
    nextOwner: call.owner,
    leaseMs: ttlMs,
    tombstoneMs: 0,
    issuesToken: typeOf(target).hasTokens === true,
    fencingTokens: runtime.settings.fencingTokens,
  })
  const { reply, sentAtMs, sentOnce } = await sendTransfer(runtime, operation, call).catch(
    (error: unknown) => {
      if (maybeApplied(error)) returnToTicket(runtime, call, ticket)
      throw error
    },
  )
  if (reply.outcome === 'wrongType') throw wrongLockTypeError(target, reply)
  if (reply.outcome === 'badToken') throw invalidTokenError(target, reply.key)
  if (reply.outcome !== 'granted') return null
  if (call.fired) {
    returnToTicket(runtime, call, ticket)
    throw call.reason
  }
  const lease = createLease(runtime, call, { sentAtMs, wallOffsetMs, ttlMs, sentOnce, token: reply.token })
  if (lease !== 'retry') return lease
  throwIfLeaseTooShort(call, runtime.clock.now() - sentAtMs, 1)
  return null
}

/** Undoes an adoption in the background, so that the ticket works again. A late copy meets a tombstone. */
function returnToTicket(runtime: LockRuntime, { owner }: LockCall, ticket: Ticket): void {
  const { commands, clock, compensations } = runtime
  const { target, leaseMs } = ticket
  const undo: LockTransfer = {
    op: 'lock.transfer',
    name: target.name,
    owner,
    nextOwner: ticket.owner,
    leaseMs,
    tombstoneMs: TOMBSTONE_MS,
    issuesToken: false,
  }
  const send: Send<unknown> = (delivery, options) =>
    commands.send(undo, delivery, options).catch((error: unknown) => {
      // The primary has applied the undo. The next adoption waits for the replicas itself.
      if (!(error instanceof EngineError) || error.shortfall === undefined) throw error
    })
  pendingUndos.add(undo)
  compensations.background(
    target.displayName,
    `The adoption by owner ${owner} did not complete; undoing it in the background`,
    () =>
      new RetriedRequest(runtime, send, true)
        .sendUntil(clock.now() + leaseMs + RETRY_MARGIN_MS, false)
        .finally(() => pendingUndos.delete(undo)),
  )
}
