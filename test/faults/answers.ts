/**
 * What calls report when a real connection is slow or breaks. Each fault is tried at every exchange of the call, so the
 * tests need not know a store's protocol. No lease expires and no call times out during a test.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import {
  connect,
  type AcquireOptions,
  type Holdfast,
  type HoldfastOptions,
  type Lease,
} from '../../src/index.ts'
import { systemClock } from '../../src/util/clock.ts'
import { Gate } from '../contract/concurrency.ts'
import { engineOf } from '../contract/latency-environment.ts'
import { startForSuite } from '../contract/servers.ts'
import { startProxy } from '../support/proxy.ts'
import { PATIENT } from './databases/races.ts'

const HOUR_MS = 3_600_000

type Call<T = unknown> = (holdfast: Holdfast, name: string) => T

const OBJECTS = {
  lock: (holdfast, name) => holdfast.lock(name),
  mutex: (holdfast, name) => holdfast.mutex(name),
  fairLock: (holdfast, name) => holdfast.fairLock(name),
  fencedLock: (holdfast, name) => holdfast.fencedLock(name),
  read: (holdfast, name) => holdfast.readWriteLock(name).read,
  write: (holdfast, name) => holdfast.readWriteLock(name).write,
  multiLock: (holdfast, name) => holdfast.multiLock([holdfast.lock(name), holdfast.lock(`${name} 2`)]),
  permits: (holdfast, name) => holdfast.permitSemaphore(name, { permits: 1 }),
} satisfies Record<string, Call>
const { permits, ...LOCKS } = OBJECTS

/** Each option of a lease, and the objects that do not take it. */
const LEASE_OPTIONS: readonly (readonly [AcquireOptions, ...(keyof typeof OBJECTS)[]])[] = [
  [{}],
  [{ leaseTime: HOUR_MS }],
  [{ leaseTime: HOUR_MS, renew: true }, 'read'],
  [{ maxHold: HOUR_MS }],
  [{ minHold: HOUR_MS / 2 }, 'permits'],
  [{ minHold: HOUR_MS / 2, minHoldOnError: false, leaseTime: HOUR_MS }, 'permits'],
  [{ preemptible: true }, 'read', 'write', 'multiLock', 'permits'],
]

/**
 * Returns the options of the leases that share a trial. A preemptible lease has trials of its own, because it reads in
 * the background, which would shift the count of the others' exchanges.
 */
function optionGroupsOf(kind: string): AcquireOptions[][] {
  const choices = LEASE_OPTIONS.flatMap(([options, ...others]) =>
    others.some((other) => other === kind) ? [] : [options],
  )
  return [
    choices.filter(({ preemptible }) => preemptible === undefined),
    choices.filter(({ preemptible }) => preemptible !== undefined),
  ].filter(({ length }) => length > 0)
}

/** A query, a change that alters its answer, and what precedes both. */
type Query = readonly [query: Call, change: Call, setUp?: Call]

async function countLocks(holdfast: Holdfast, pattern: string): Promise<number> {
  const found = []
  for await (const lock of holdfast.locks({ pattern })) found.push(lock)
  return found.length
}

const QUERIES: Readonly<Record<string, Query>> = {
  ...Object.fromEntries(
    Object.entries(LOCKS).map(([kind, of]): [string, Query] => [
      `${kind}.isLocked()`,
      [(...on) => of(...on).isLocked(), (...on) => of(...on).acquire()],
    ]),
  ),
  'lock.holder()': [
    (holdfast, name) => holdfast.lock(name).holder().then(Boolean),
    (holdfast, name) => holdfast.lock(name).forceRelease(),
    (holdfast, name) => holdfast.lock(name).acquire(),
  ],
  'fencedLock.token()': [
    (holdfast, name) => holdfast.fencedLock(name).token(),
    (holdfast, name) => holdfast.fencedLock(name).acquire(),
  ],
  'permits.acquired()': [(...on) => permits(...on).acquired(), (...on) => permits(...on).acquire()],
  'permits.total()': [(...on) => permits(...on).total(), (...on) => permits(...on).set(2)],
  'semaphore.available()': [
    (holdfast, name) => holdfast.semaphore(name).available(),
    (holdfast, name) => holdfast.semaphore(name).trySet(2),
  ],
  'latch.getCount()': [
    (holdfast, name) => holdfast.countDownLatch(name).getCount(),
    (holdfast, name) => holdfast.countDownLatch(name).trySetCount(2),
  ],
  'leader.current()': [
    (holdfast, name) => holdfast.leader(name).current().then(Boolean),
    (holdfast, name) => holdfast.leader(name).campaign(),
  ],
  'holdfast.locks()': [countLocks, (holdfast, name) => holdfast.lock(name).acquire()],
  'holdfast.jobs()': [
    (holdfast, pattern) => holdfast.jobs({ pattern }).then(({ length }) => length),
    (holdfast, name) => holdfast.once(name, { every: 1e12 }, () => 0),
  ],
}

interface Server {
  readonly port: number
  readonly url: string
}

async function openStage({ port, url }: Server, options: HoldfastOptions) {
  const proxy = await startProxy({ port, opaque: true })
  const other = await connect(url, PATIENT)
  const holdfast = await connect(url.replace(`:${port}`, `:${proxy.port}`), { ...PATIENT, ...options })
  const close = async () => {
    await proxy.pass()
    await Promise.all([holdfast, other].map((each) => each.close({ drain: 0 })))
    proxy.close()
  }
  return { proxy, holdfast, other, [Symbol.asyncDispose]: close }
}

/** Runs `trial` with a matcher for the first exchange, then for the second, and so on until there is no such exchange. */
async function atEachExchange(trial: (isDue: () => boolean) => Promise<void>): Promise<void> {
  for (let step = 0; ; step++) {
    let count = 0
    await trial(() => count++ === step)
    expect(count).toBeGreaterThan(0)
    if (count <= step) return
  }
}

/** Declares the tests on one server. `lacks` names the objects that its store does not have. */
export function answersSuite(
  server: () => Server,
  { lacks = [], ...options }: HoldfastOptions & { readonly lacks?: readonly string[] } = {},
): void {
  const supported = <T>(table: Readonly<Record<string, T>>) =>
    Object.entries(table).filter(([title]) => !lacks.some((kind) => title.startsWith(kind)))

  describe('answers', () => {
    const stage = startForSuite(() => openStage(server(), options))

    test.for(supported(QUERIES))(
      '%s sees a change that finished while an earlier query was in flight',
      ([, [query, change, setUp]]) =>
        atEachExchange(async (isDue) => {
          const { proxy, holdfast, other } = stage()
          const name = crypto.randomUUID()
          await setUp?.(other, name)
          const before = await query(holdfast, name)
          const stopped = new Gate()
          const answered = new Set<unknown>()
          const replies = proxy.holdReplies(({ request }) => {
            // ZooKeeper's reply comes in one chunk or in two, which would shift the count of exchanges.
            const isHeld = !answered.has(request) && isDue()
            answered.add(request)
            if (isHeld) stopped.open()
            return isHeld
          })
          const earlier = query(holdfast, name)
          await Promise.race([stopped.opened, earlier])
          await change(other, name)
          const later = query(holdfast, name)
          await nextTurn()
          replies.release()
          const [answer] = await Promise.all([later, earlier])
          expect(answer).not.toBe(before)
          expect(answer).toBe(await query(other, name))
        }),
    )

    // every-call.test.ts shows that `remaining` counts from the time that the store's engine reports.
    test.for(supported(OBJECTS))(
      'a %s lease counts from before the reply that grants or extends it',
      async ([, of]) => {
        const { proxy, holdfast } = stage()
        using execute = vi.spyOn(engineOf(holdfast), 'execute')
        const sentAtMs = (suffix: string) =>
          execute.mock.calls.flatMap(([{ op }, delivery]) => (op.endsWith(suffix) ? delivery : [])).at(-1)
            ?.firstSentAtMs
        let repliedAtMs = 0
        proxy.holdReplies(() => {
          repliedAtMs = systemClock.now()
          return false
        })
        const lease = await of(holdfast, crypto.randomUUID()).acquire()
        expect(sentAtMs('.acquire'), 'the grant').toBeLessThanOrEqual(repliedAtMs)
        await lease.extend(2 * HOUR_MS)
        expect(sentAtMs('.renew'), 'the extension').toBeLessThanOrEqual(repliedAtMs)
        await proxy.pass()
        await lease.release()
      },
    )

    describe.for([
      ['a release', 'dropRequest', false],
      ['the reply to a release', 'dropReply', false],
      ['the reply to a renewal', 'dropReply', true],
    ] as const)('if the connection breaks at %s', ([, drop, renews]) => {
      test.for(supported(OBJECTS))(
        'no %s lease is reported as stolen, whatever its options',
        async ([kind, of]) => {
          for (const choices of optionGroupsOf(kind))
            await atEachExchange(async (isDue) => {
              const { proxy, holdfast } = stage()
              const acquireAll = (): Promise<Lease[]> =>
                Promise.all(choices.map((options) => of(holdfast, crypto.randomUUID()).acquire(options)))
              // A new connection first prepares its statements, which would shift the count of exchanges.
              await Promise.all((await acquireAll()).map((lease) => lease.release()))
              const leases = await acquireAll()
              proxy[drop](isDue)
              if (renews) {
                await Promise.all(leases.map((lease) => lease.extend(HOUR_MS)))
                await proxy.pass()
              }
              const outcomes = await Promise.all(leases.map((lease) => lease.release()))
              await proxy.pass()
              expect(outcomes).toEqual(leases.map(() => 'released'))
            })
        },
      )
    })
  })
}
