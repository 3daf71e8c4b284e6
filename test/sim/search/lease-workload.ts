/** The calls on objects that grant leases or permits. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AcquireOptions, CountingLock, ExclusiveLock, Lease } from '../../../src/index.js'
import { Operation, type Plan } from './calls.js'
import type { Claim, Hold } from './history.js'
import type { Run, Worker } from './run.js'
import { isSingleLock, type ObjectKind } from './scenario.js'

/** The total of both kinds of semaphore. A power of two keeps the sums of shares exact. */
export const PERMITS = 4
const READER_SHARE = 2 ** -16
const MEMBERS = ['member 1', 'member 2', 'member 3']
export const GUARDED_KEY = 'guarded'
const TICKET_MS = 2_000
/** The default is a tenth of the lease time, which a healthy but distant server would miss. */
const MEMBER_TIMEOUT_MS = 250

type Lock = Pick<ExclusiveLock, 'acquire' | 'using'> & Partial<Pick<CountingLock, 'holdCount'>>

/** Returns the object of a kind, and what a call on it asks for. With `size` 'all', that is the whole object. */
export function lockOf(
  worker: Worker,
  object: ObjectKind,
  size: 'small' | 'large' | 'all',
  fraction = 0,
): { lock: Lock; claim: Claim } | undefined {
  const { holdfast } = worker
  const whole = { names: [object], share: 1 }
  if (isSingleLock(object)) return { lock: holdfast[object](object), claim: whole }
  if (object === 'redLock')
    return {
      lock: holdfast.redLock(object, worker.members, { memberTimeout: MEMBER_TIMEOUT_MS }),
      claim: whole,
    }
  if (object === 'readWriteLock') {
    const { read, write } = holdfast.readWriteLock(object)
    return size === 'small'
      ? { lock: read, claim: { ...whole, share: READER_SHARE } }
      : { lock: write, claim: whole }
  }
  if (object === 'multiLock') {
    const first = Math.floor(fraction * MEMBERS.length)
    const names = [...MEMBERS, ...MEMBERS].slice(first, first + { small: 1, large: 2, all: 3 }[size])
    const locks = names.map((name) => holdfast.lock(name))
    return {
      lock: size === 'small' ? (locks[0] as Lock) : holdfast.multiLock(locks),
      claim: { names, share: 1 },
    }
  }
  if (object !== 'permitSemaphore') return undefined
  const count = { small: 1, large: 3, all: PERMITS }[size]
  const semaphore = holdfast.permitSemaphore(object, { permits: PERMITS })
  const lock = {
    acquire: (options) => semaphore.acquire(count, options),
    using: semaphore.using.bind(semaphore, count) as unknown as Lock['using'],
  } satisfies Lock
  return { lock, claim: { ...whole, share: count / PERMITS } }
}

export async function useLock(run: Run, worker: Worker, plan: Plan): Promise<void> {
  const { requests } = run
  if (requests !== undefined && (await requests.stop(worker, plan))) return
  const { lock, claim } = lockOf(worker, plan.object, plan.isLarge ? 'large' : 'small', plan.fraction) as {
    lock: Lock
    claim: Claim
  }
  const operation = new Operation(run, worker, plan, claim)
  const leaseTime = leaseTimeOf(plan)
  const options: AcquireOptions = { ...operation.waitOptions, leaseTime, ...requests?.optionsFor(operation) }
  operation.expectsLoss = plan.expire
  let hold: Hold | undefined
  const work = async (lease: Lease): Promise<void> => {
    const granted = (hold = operation.granted(lease, { isRenewed: leaseTime === undefined && !plan.extend }))
    const use = () => useLease(operation, lock, lease, granted)
    await (requests?.whileHolding(operation, lease, use) ?? use())
  }
  const title = `${plan.using ? 'using' : 'acquire'} ${claim.names.join(', ')}${claim.share < 1 ? ' (shared)' : ''}`
  await operation.perform(
    `${title}, waitTime ${plan.waitTimeMs}, leaseTime ${leaseTime ?? 'renewed'}`,
    async () => {
      if (plan.using) return lock.using(options, work).finally(() => operation.released(hold))
      const lease = await lock.acquire(options)
      await work(lease).finally(async () => operation.released(hold, await lease.release()))
    },
  )
}

function leaseTimeOf({ expire, leaseTime, holdMs, fraction }: Plan): number | undefined {
  if (expire) return Math.round(400 + holdMs * fraction)
  return leaseTime ? holdMs + 3_000 : undefined
}

async function useLease(operation: Operation, lock: Lock, lease: Lease, hold: Hold): Promise<void> {
  const { plan, worker } = operation
  const isPlain = plan.object === 'lock' || plan.object === 'fencedLock'
  await accessGuard(operation, hold, 'read')
  if (plan.nest && plan.object !== 'mutex' && plan.object !== 'permitSemaphore')
    await nest(operation, lock, lease)
  if (plan.extend) await lease.extend(plan.holdMs + 3_000)
  if (plan.detach && isPlain && worker.version !== 'c80bc81') return detach(operation, lease, hold)
  await (plan.confirm && worker.instance.pool !== undefined
    ? keepInTransaction(operation, lease, hold)
    : operation.keep(hold))
  await accessGuard(operation, hold, 'write')
}

async function nest(
  { run, worker, plan, call, expectsLoss }: Operation,
  lock: Lock,
  outer: Lease,
): Promise<void> {
  const operation = new Operation(run, worker, { ...plan, waitTimeMs: 5_000 }, call.claim, call)
  operation.expectsLoss = expectsLoss
  await operation.perform(`nest in call ${call.id}`, async () => {
    const options = { waitTime: 5_000, leaseTime: leaseTimeOf(plan) }
    const lease = await (plan.fraction < 0.5
      ? lock.acquire({ ...options, within: outer })
      : outer.run(() => lock.acquire(options)))
    const hold = operation.granted(lease)
    await sleep(1 + 5 * plan.fraction)
    operation.released(hold, await lease.release())
    const count = await lock.holdCount?.(outer.owner)
    if (count !== undefined && outer.held && count !== outer.holdCount)
      operation.reportUnlessFaulty(
        'count',
        `left the count ${count} in the store instead of ${outer.holdCount}`,
      )
  })
}

/** Reads or writes under the fencing token, even if the lease is lost: that is what the guard is for. */
async function accessGuard(
  operation: Operation,
  { lease: { token } }: Hold,
  access: 'read' | 'write',
): Promise<void> {
  const { run, worker } = operation
  if (token === undefined || worker.guarded === undefined) return
  const floor = run.guardFloor
  try {
    await (access === 'read' ? worker.guarded.read(token) : worker.guarded.write(token, 'value'))
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'HOLDFAST_STALE_TOKEN') throw error
    operation.log(`the guard refuses to ${access}`)
    return
  }
  if (token < floor) operation.report('fence', `could ${access} with the token ${token}, after ${floor}`)
  run.guardFloor = Math.max(run.guardFloor, token)
}

/** `confirm` locks the lease's row until the commit, so other statements on that row must wait. */
async function keepInTransaction(operation: Operation, lease: Lease, hold: Hold): Promise<void> {
  const client = await operation.worker.instance.pool?.connect().catch(() => undefined)
  const ignoreDatabaseErrors = (error: unknown) => {
    if (String((error as { code?: unknown }).code).startsWith('HOLDFAST_') || error instanceof TypeError)
      throw error
  }
  if (client === undefined) return
  const transaction = async () => {
    await client.query('BEGIN')
    await lease.confirm((text, values) => client.query(text, values))
    operation.log('confirmed')
    await sleep(200 * operation.plan.fraction)
    await client.query('COMMIT')
  }
  await transaction()
    .catch(ignoreDatabaseErrors)
    .finally(() => client.release(true))
  await operation.keep(hold)
}

/** Passes the lease to another process, which may not come for it. */
async function detach(operation: Operation, lease: Lease, hold: Hold): Promise<void> {
  const { run, plan, call } = operation
  const { history } = run
  const expiresMs = history.nowMs + TICKET_MS - 1
  const ticket = await lease.detach({ leaseTime: TICKET_MS })
  operation.released(hold, 'detached')
  let isOffered = true
  const ticketLease = {
    owner: lease.owner,
    get held() {
      return isOffered && history.nowMs < expiresMs
    },
  }
  const ticketHold = operation.granted(ticketLease, { isDetached: true })
  run.start(run.operator, async () => {
    await sleep(TICKET_MS)
    ticketHold.releasedMs ??= history.nowMs
  })
  const adopters = run.workers.filter(({ version }) => version !== 'c80bc81')
  const adopter = adopters[Math.floor(plan.fraction * (adopters.length + 0.5))]
  if (adopter === undefined) return
  run.start(adopter, async () => {
    const adoption = new Operation(run, adopter, { ...plan, waitTimeMs: 0 }, call.claim)
    isOffered = false
    await adoption.perform(`adopt the lease of call ${call.id}`, async () => {
      const adopted = await adopter.holdfast.adopt(ticket)
      if (adopted === null) {
        adoption.reportUnlessFaulty('lost', 'found its ticket expired')
        return
      }
      ticketHold.releasedMs ??= history.nowMs
      const adoptedHold = adoption.granted(adopted, { isRenewed: true })
      await adoption.keep(adoptedHold)
      adoption.released(adoptedHold, await adopted.release())
    })
  })
}

export async function useSemaphore(run: Run, worker: Worker, planned: Plan): Promise<void> {
  // A killed process takes its permits with it, so nobody may wait for them indefinitely.
  const plan = { ...planned, waitTimeMs: Math.min(planned.waitTimeMs, 60_000) }
  const count = plan.isLarge ? 3 : 1
  const operation = new Operation(run, worker, plan, { names: [plan.object], share: count / PERMITS })
  await operation.perform(`acquire ${count} of the semaphore, waitTime ${plan.waitTimeMs}`, async () => {
    const semaphore = worker.holdfast.semaphore(plan.object, { permits: PERMITS })
    const grant = await semaphore.acquire(count, operation.waitOptions)
    const hold = operation.granted({
      get held() {
        return !grant.released
      },
    })
    await operation.keep(hold)
    operation.released(hold, await grant.release())
  })
}

export async function useLeader(run: Run, worker: Worker, plan: Plan): Promise<void> {
  const operation = new Operation(run, worker, plan, { names: [plan.object], share: 1 })
  await operation.perform(`campaign, waitTime ${plan.waitTimeMs}`, async () => {
    const term = await worker.holdfast.leader(plan.object).campaign(operation.waitOptions)
    const hold = operation.granted(term, { isRenewed: true })
    await operation.keep(hold)
    operation.released(hold, await term.resign())
  })
}
