/**
 * Delays each reply of a call in turn beyond `commandTimeout`. The call then tries again, and the lease of its first
 * attempt ends at about the same time. A rival waits for the object, and must not get it while `held` is true.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { beforeAll, describe, expect, test } from 'vitest'
import {
  connect,
  createHoldfast,
  LeaseLostError,
  UnavailableError,
  type AcquireOptions,
  type Holdfast,
  type Lease,
} from '../../src/index.ts'
import type { Run } from '../contract/bindings.ts'
import { REAL_TIMEOUT_MS } from '../sim/each-test.ts'
import { eventually } from '../support/eventually.ts'
import { startProxy, type Request } from '../support/proxy.ts'
import { PATIENT } from './databases/races.ts'

const COMMAND_TIMEOUT_MS = 800
const DELAY_MS = 1_000
/** The delay of all other replies. It gives a lease time to end between two steps of the next attempt. */
const LATENCY_MS = 20
const LEASES_MS = { gate: [900, 1_200], deep: [980, 1_030, 1_070] }
/** More trials at once would overload a busy machine, so that every command times out. */
const STEPS_AT_ONCE = 3
const LONG_LEASE = { leaseTime: 60_000 }

interface Lockable {
  acquire(options?: AcquireOptions): Promise<Lease>
}
type Make = (holdfast: Holdfast, name: string) => Lockable

const lock: Make = (holdfast, name) => holdfast.lock(name)
const write: Make = (holdfast, name) => holdfast.readWriteLock(name).write
const permits = (holdfast: Holdfast, name: string) => holdfast.permitSemaphore(name, { permits: 2 })
const allPermits: Make = (holdfast, name) => ({
  acquire: (options) => permits(holdfast, name).acquire(2, options),
})

/** Each object, and what its rival takes if that differs. */
const OBJECTS = {
  lock: [lock],
  mutex: [(holdfast, name) => holdfast.mutex(name)],
  spinLock: [(holdfast, name) => holdfast.spinLock(name)],
  fairLock: [(holdfast, name) => holdfast.fairLock(name)],
  fencedLock: [(holdfast, name) => holdfast.fencedLock(name)],
  read: [(holdfast, name) => holdfast.readWriteLock(name).read, write],
  write: [write],
  multiLock: [
    (holdfast, name) => holdfast.multiLock([holdfast.lock(`${name} 2`), holdfast.lock(name)]),
    lock,
  ],
  permit: [permits, allPermits],
  permits: [allPermits, permits],
} satisfies Record<string, readonly [own: Make, rival?: Make]>
type Kind = keyof typeof OBJECTS
const KINDS = Object.keys(OBJECTS) as Kind[]

interface Stage {
  readonly holdfast: Holdfast
  readonly name: string
  readonly object: Lockable
  readonly rival: Lockable
  readonly leaseTime: number
  /** From now on, replies are counted, and one of them is delayed. */
  readonly begin: () => void
  /** Lets the rival wait for the object of this lease. */
  readonly challenge: (lease: Lease) => Lease
}

const CALLS: Readonly<
  Record<string, readonly [kinds: readonly Kind[], call: (stage: Stage) => Promise<unknown>]>
> = {
  'an acquire': [
    KINDS,
    async ({ object, leaseTime, begin, challenge }) => {
      begin()
      challenge(await object.acquire({ leaseTime }))
    },
  ],
  'an acquire that has waited': [
    ['lock', 'fairLock', 'read', 'permit'],
    async ({ holdfast, object, rival, leaseTime, begin, challenge }) => {
      const earlier = await rival.acquire()
      const release = async (): Promise<void> => {
        await eventually(() => holdfast.stats().queues > 0, 'the call waits')
        begin()
        await earlier.release()
      }
      await Promise.all([object.acquire({ leaseTime }).then(challenge), release()])
    },
  ],
  'a hand-off': [
    ['lock', 'fencedLock'],
    async ({ object, leaseTime, begin, challenge }) => {
      const earlier = await object.acquire(LONG_LEASE)
      const next = object.acquire({ leaseTime }).then(challenge)
      const release = async (): Promise<void> => {
        await sleep(10 * LATENCY_MS)
        begin()
        await earlier.release()
      }
      await Promise.all([next, release()])
    },
  ],
  'a nested acquire': [
    ['fencedLock'],
    async ({ object, leaseTime, begin, challenge }) => {
      const within = challenge(await object.acquire({ leaseTime }))
      begin()
      await object.acquire({ within, leaseTime: 2 * leaseTime })
    },
  ],
  'a downgrade': [
    ['read'],
    async ({ holdfast, name, object, leaseTime, begin, challenge }) => {
      await using within = await write(holdfast, name).acquire(LONG_LEASE)
      begin()
      challenge(await object.acquire({ within, leaseTime }))
    },
  ],
  'a renewal': [
    ['lock', 'mutex', 'write', 'multiLock', 'permits'],
    async ({ object, leaseTime, begin, challenge }) => {
      // The first renewal is sent after a third of this time, when `leaseTime` is left.
      challenge(await object.acquire({ leaseTime: 1.5 * leaseTime, renew: true }))
      begin()
      await sleep(0.75 * leaseTime)
    },
  ],
  'extend()': [
    ['lock', 'mutex', 'read', 'write', 'multiLock', 'permits'],
    async ({ object, leaseTime, begin, challenge }) => {
      const lease = challenge(await object.acquire({ leaseTime }))
      begin()
      await lease.extend(1.5 * leaseTime)
    },
  ],
  'updateLeaseTime()': [
    ['permit'],
    async ({ holdfast, name, object, leaseTime, begin, challenge }) => {
      const { owner } = challenge(await object.acquire(LONG_LEASE))
      begin()
      await permits(holdfast, name).updateLeaseTime(owner, leaseTime)
    },
  ],
}

interface Server {
  readonly port: number
  readonly url: string
}

interface Trial {
  readonly kind: Kind
  readonly call: (stage: Stage) => Promise<unknown>
  readonly leaseTime: number
  /** The index of the reply to delay. Without it, the trial only counts the replies. */
  readonly step?: number
}

async function runTrial({ port, url }: Server, other: Holdfast, { kind, call, leaseTime, step }: Trial) {
  const [makeOwn, makeRival = makeOwn]: readonly [Make, Make?] = OBJECTS[kind]
  using proxy = await startProxy({ port, opaque: true })
  // On a busy machine, retries and new logins would add to the count of replies.
  const limits = step === undefined ? PATIENT : { ...PATIENT, commandTimeout: COMMAND_TIMEOUT_MS }
  // On a database, the logins of further connections would add to it too.
  const pool = /^(postgres|mysql|mariadb)/.test(url) ? { connections: 1 } : {}
  const options = { ...limits, ...pool, identity: false } as const
  await using holdfast = createHoldfast(url.replace(`:${port}`, `:${proxy.port}`), options)
  // The first call connects, and loads scripts or prepares statements.
  await (await makeOwn(holdfast, crypto.randomUUID()).acquire()).release()

  const name = crypto.randomUUID()
  const rival = makeRival(other, name)
  // A reply can come in several chunks.
  const answered = new Set<Request | undefined>()
  const begin = (): void => {
    proxy.delayReplies(LATENCY_MS)
    proxy.delayReplies(DELAY_MS, (request) => {
      const isDue = !answered.has(request) && answered.size === step
      answered.add(request)
      return isDue
    })
  }
  const ended = new AbortController()
  let challenged: { readonly lease: Lease; readonly overlaps: Promise<boolean> } | undefined
  const challenge = (lease: Lease): Lease => {
    const overlaps = rival.acquire({ signal: ended.signal }).then(
      async (rivalLease) => {
        const { held } = lease
        await rivalLease.release()
        return held
      },
      (error: unknown) => {
        if (error !== ended.signal.reason) throw error
        return false
      },
    )
    challenged = { lease, overlaps }
    return lease
  }
  const object = makeOwn(holdfast, name)
  await call({ holdfast, name, object, rival, leaseTime, begin, challenge }).catch((error: unknown) => {
    if (!(error instanceof UnavailableError || error instanceof LeaseLostError)) throw error
  })
  const replyCount = answered.size
  if (challenged !== undefined && step !== undefined)
    await Promise.race([challenged.overlaps, sleep(DELAY_MS + leaseTime)])
  // After a call with an unknown outcome, the object may stay taken for much longer than `held` is true.
  ended.abort()
  // `close()` leaves a lost lease to its holder.
  await challenged?.lease.release()
  await holdfast.close({ drain: 0 })
  return { replyCount, overlaps: await challenged?.overlaps }
}

/** Declares the test on one server. `lacks` names the objects that its store does not have. */
export function slowRepliesSuite(
  server: () => Server,
  { run, concurrent, lacks = [] }: { run: Run; concurrent: boolean; lacks?: readonly Kind[] },
): void {
  const rows = Object.entries(CALLS).flatMap(([title, [kinds, call]]) =>
    kinds.filter((kind) => !lacks.includes(kind)).map((kind) => [kind, title, call] as const),
  )
  const leaseTimes = run === 'deep' ? LEASES_MS.deep : LEASES_MS.gate

  describe('slow replies', { concurrent, timeout: REAL_TIMEOUT_MS }, () => {
    beforeAll(async () => {
      // On a database, the first call creates the table.
      await using holdfast = await connect(server().url, PATIENT)
      await holdfast.lock('first').using(() => undefined)
    })

    test.for(rows)(
      '%s: nobody else gets in while `held` is true, whichever reply to %s is late',
      async ([kind, , call]) => {
        await using other = await connect(server().url, PATIENT)
        const { replyCount } = await runTrial(server(), other, { kind, call, leaseTime: 2 * DELAY_MS })
        const trials = Array.from({ length: Math.max(1, replyCount) }, (_, step) =>
          leaseTimes.map((leaseTime) => async () => {
            const { overlaps } = await runTrial(server(), other, { kind, call, leaseTime, step })
            return { step, leaseTime, overlaps }
          }),
        )
        const results = []
        while (trials.length > 0)
          results.push(
            ...(await Promise.all(
              trials
                .splice(0, STEPS_AT_ONCE)
                .flat()
                .map((trial) => trial()),
            )),
          )
        expect(results.filter(({ overlaps }) => overlaps === true)).toEqual([])
        expect(
          results.map(({ overlaps }) => overlaps),
          'some call got a lease',
        ).toContain(false)
      },
    )
  })
}
