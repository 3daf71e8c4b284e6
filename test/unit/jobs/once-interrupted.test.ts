/** What the record of a job says after its host has died at the claim, or has lost the store as the job ended. */
import { once } from 'node:events'
import { expect, test } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import { tickNameOf } from '../../../src/engine/operations/tick.ts'
import { listJobs, resetJob } from '../../../src/jobs/job-status.ts'
import { runOnce } from '../../../src/jobs/once.ts'
import { Runtime } from '../../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../../src/locks/single-lock.ts'
import { resolveHoldfastOptions } from '../../../src/options/options.ts'
import type { JobLease, OnceOptions } from '../../../src/index.ts'
import { MemoryStore } from '../../../src/stores/memory/store.ts'
import { ManualClock, pause } from '../../../src/util/clock.ts'
import { collectEvents } from '../../contract/events.ts'
import {
  InterceptingEngine,
  neverReply,
  trackPromise,
  unavailable,
} from '../../support/intercepting-engine.ts'
import { interceptOnce } from '../../support/interceptors.ts'

const JOB = { type: 'lock', name: 'x', displayName: 'x' } as const
const LEASE_MS = 30_000
const DONE = { ran: false, reason: 'done' }
const attemptOf = ({ tick }: JobLease) => tick.attempt
const fail = () => Promise.reject(new Error('failed'))

/** Hosts that share a store and a clock. */
function fleet() {
  const clock = new ManualClock()
  const store = new MemoryStore(clock)
  const host = () => {
    const engine = new InterceptingEngine(store)
    const runtime = new Runtime(engine, resolveHoldfastOptions({ identity: false, clock }))
    const cutOff = (ms = Infinity) => {
      const endMs = clock.now() + ms
      engine.interceptor = (_, send) => (clock.now() < endMs ? unavailable('not-applied') : send())
    }
    return {
      engine,
      runtime,
      cutOff,
      run: (options: OnceOptions, callback: (lease: JobLease) => unknown = attemptOf) =>
        runOnce(runtime, JOB, { options: { attempts: 3, ...options }, callback }),
      /** Cuts the host off once the store has applied its first operation of this kind. */
      cutOffAfter: (op: string, ms?: number) => {
        engine.interceptor = async (operation, send) => {
          const reply = await send()
          if (operation.op !== op) return reply
          cutOff(ms)
          return unavailable('unknown')
        }
      },
    }
  }
  const other = host()
  const status = async () => (await listJobs(other.runtime, 'x', ''))[0]
  /** A release without run records writes only the tick. */
  const claimAsOldRelease = (atMs: number) =>
    other.engine.execute(
      { op: 'tick.claim', name: tickNameOf('x'), atMs, owner: 'old', toleranceMs: 0 },
      newDelivery(),
    )
  return { clock, host, other, status, claimAsOldRelease }
}

test.for([
  ['record.replace', 1],
  ['tick.claim', 2],
] as const)('a tick whose host dies after %s runs as attempt %i', async ([op, attempt]) => {
  const { clock, host, other } = fleet()
  const dying = host()
  dying.cutOffAfter(op)
  trackPromise(dying.run({ at: 1, attempts: 1 }))
  await clock.advance(LEASE_MS + 1)
  expect(await other.run({ at: 1 })).toEqual({ ran: true, value: attempt })
})

test.for([
  ['of the same tick', 2],
  ['from a clock that is far ahead', 1e15],
] as const)("a dead host's announcement %s does not hide the next host's crash", async ([, at]) => {
  const { clock, host, other } = fleet()
  await other.run({ at: 1 })
  const [first, second] = [host(), host()]
  first.cutOffAfter('record.replace')
  trackPromise(first.run({ at }))
  await clock.advance(LEASE_MS + 1)
  second.cutOffAfter('tick.claim')
  trackPromise(second.run({ at: 2 }))
  await clock.advance(LEASE_MS + 1)
  expect(await other.run({ at: 2 })).toEqual({ ran: true, value: 2 })
})

test('a tick that an old release has run is not repeated because a dead host had announced it', async () => {
  const { clock, host, other, claimAsOldRelease } = fleet()
  const dying = host()
  dying.cutOffAfter('record.replace')
  trackPromise(dying.run({ at: 1 }))
  await clock.advance(LEASE_MS + 1)
  await claimAsOldRelease(1)
  expect(await other.run({ at: 1 })).toEqual({ ...DONE, outcome: 'unknown' })
})

test('a failed tick is not retried if an old release has run a later one just before', async () => {
  const { host, other, claimAsOldRelease } = fleet()
  await expect(other.run({ at: 1 }, fail)).rejects.toThrow('failed')
  const { run, engine } = host()
  engine.interceptor = ({ op }, send) => (op === 'lock.acquire' ? claimAsOldRelease(2).then(send) : send())
  expect(await run({ at: 1 })).toMatchObject(DONE)
})

test('a host that dies before its claim leaves the last run as it was', async () => {
  const { clock, host, other, status } = fleet()
  await expect(other.run({ at: 1 }, fail)).rejects.toThrow('failed')
  const [before, dying] = [await status(), host()]
  dying.cutOffAfter('record.replace')
  trackPromise(dying.run({ at: 2 }))
  await clock.advance(LEASE_MS + 1)
  expect(await status()).toEqual(before)
  expect(await other.run({ at: 1 })).toEqual({ ran: true, value: 2 })
})

test.for([
  ['is late for the same tick', 1, { value: DONE }],
  ['has a clock that is far ahead', 1e15, { error: expect.any(RangeError) as unknown }],
] as const)('a host that %s does not erase the crash at a claim', async ([, at, result]) => {
  const { clock, host, other } = fleet()
  const [dying, second] = [host(), host()]
  // After a lost request, the second host tries the lock again, without reading the records first.
  let isOpen = false
  second.engine.interceptor = ({ op }, send) =>
    op === 'lock.acquire' && !isOpen ? unavailable('not-applied') : send()
  const late = trackPromise(second.run({ at, unavailableAfter: Infinity }))
  await clock.advance(1)
  dying.cutOffAfter('tick.claim')
  trackPromise(dying.run({ at: 1 }))
  await clock.advance(LEASE_MS + 1)
  isOpen = true
  await clock.advance(2_000)
  expect(late).toMatchObject(result)
  expect(await other.run({ at: 1 })).toEqual({ ran: true, value: 2 })
})

test.for([
  ['answered', 0],
  ['unanswered', 3_000],
] as const)(
  'a host whose lease expired during the claim, after an %s announcement, does not run a retried tick',
  async ([, unansweredMs]) => {
    const { clock, host, other, status } = fleet()
    const slow = host()
    slow.cutOffAfter('tick.claim', 5_000)
    const { interceptor } = slow.engine
    slow.engine.interceptor = (operation, send, delivery) =>
      operation.op === 'record.replace' && unansweredMs > 0
        ? send().then(() => unavailable('unknown'))
        : interceptor(operation, send, delivery)
    const result = trackPromise(slow.run({ at: 1, leaseTime: 1_000 }))
    await clock.advance(unansweredMs + 2_000)
    expect(await other.run({ at: 1 })).toEqual({ ran: true, value: 2 })
    await clock.advance(5_000)
    expect(result.value).toEqual({ ...DONE, outcome: 'succeeded' })
    expect(await status()).toMatchObject({ attempt: 2, outcome: 'succeeded' })
    expect(slow.runtime.stats().held).toBe(0)
  },
)

test('with `overlap`, a host of an earlier tick does not erase the crash at the claim of a later one', async () => {
  const { clock, host, other } = fleet()
  const dying = host()
  const at = clock.wall()
  dying.engine.interceptor = async (operation, send) => {
    if (operation.op !== 'tick.claim') return send()
    dying.cutOff()
    await other.run({ at: at - 1, overlap: true })
    await send()
    return unavailable('unknown')
  }
  trackPromise(dying.run({ at, overlap: true }))
  await clock.advance(LEASE_MS + 1)
  expect(await other.run({ at, overlap: true })).toEqual({ ran: true, value: 2 })
})

test('a job whose record cannot be written runs under a new lease if the first expired during the claim', async () => {
  const { clock, host } = fleet()
  const { run, engine } = host()
  const endMs = clock.now() + 5_000
  engine.interceptor = ({ op }, send) =>
    op === 'record.replace' || (['tick.claim', 'lock.renew'].includes(op) && clock.now() < endMs)
      ? unavailable('not-applied')
      : send()
  const result = trackPromise(run({ at: 1, leaseTime: 1_000 }))
  await clock.advance(LEASE_MS)
  expect(result).toMatchObject({ value: { ran: true, value: 1 } })
})

test.for([
  ['written', 'record.replace'],
  ['read or written', 'record.'],
] as const)('a success is recorded although at its start the record could not be %s', async ([, failing]) => {
  const { clock, host, other } = fleet()
  await other.run({ at: 0 })
  const { run, engine } = host()
  engine.interceptor = ({ op }, send) => (op.startsWith(failing) ? unavailable('not-applied') : send())
  const job = async () => {
    await new Promise<void>((resolve) => clock.setTimer(resolve, 10_000))
    engine.interceptor = (_, send) => send()
  }
  const result = trackPromise(run({ at: 1 }, job))
  await clock.advance(2 * LEASE_MS)
  expect(result.value).toMatchObject({ ran: true })
  expect(await other.run({ at: 1 })).toEqual({ ...DONE, outcome: 'succeeded' })
})

test('a success that is recorded only after a retry has failed ends the attempts', async () => {
  const { clock, host, other } = fleet()
  const { run, cutOff } = host()
  trackPromise(run({ at: 1, leaseTime: 1_000 }, () => cutOff(5_000)))
  await clock.advance(2_000)
  await expect(other.run({ at: 1 }, fail)).rejects.toThrow('failed')
  await clock.advance(5_000)
  expect(await other.run({ at: 1 })).toEqual({ ...DONE, outcome: 'succeeded' })
})

test('a job that fails after it has lost its lease is retried', async () => {
  const { clock, host, other } = fleet()
  const job = ({ signal }: JobLease) => once(signal, 'abort').then(fail)
  trackPromise(host().run({ at: 1, maxHold: 1_000 }, job))
  await clock.advance(2_000)
  expect(await other.run({ at: 1 })).toEqual({ ran: true, value: 2 })
})

test('with `overlap`, an earlier run that fails late keeps the last success', async () => {
  const { other, status } = fleet()
  const run = (at: number, job?: () => unknown) => other.run({ at, overlap: true }, job)
  await run(1)
  await expect(run(2, () => run(3, fail))).rejects.toThrow('failed')
  expect(await status()).toMatchObject({ tick: 3, lastSuccessAt: expect.any(Number) as unknown })
  expect(await run(1)).toEqual({ ...DONE, outcome: 'succeeded' })
})

test.for([
  ['tick.inspect', 'not-applied'],
  ['tick.claim', 'unknown'],
] as const)('if %s gets no answer, the error has the outcome %s', async ([failing, outcome]) => {
  const { clock, host } = fleet()
  const { run, engine } = host()
  engine.interceptor = (operation, send, delivery) =>
    operation.op === failing ? neverReply(operation, send, delivery) : send()
  const result = trackPromise(run({ at: 1 }))
  await clock.advance(300_000 + LEASE_MS)
  expect(result.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome })
})

test('a status is read again if the next tick has run between its reads', async () => {
  const { host, other } = fleet()
  await other.run({ at: 1 })
  const { runtime, engine } = host()
  interceptOnce(engine, 'record.inspect', (_, send) => other.run({ at: 2 }).then(send))
  expect(await listJobs(runtime, 'x', '')).toMatchObject([{ tick: 2, outcome: 'succeeded' }])
})

test('a reset also deletes a record that has changed since it was read', async () => {
  const { host, other, status } = fleet()
  await expect(other.run({ at: 1 }, fail)).rejects.toThrow('failed')
  const { runtime, engine } = host()
  interceptOnce(engine, 'record.replace', (_, send) => other.run({ at: 1 }).then(send))
  await resetJob(runtime, JOB)
  await expect(other.run({ at: 1 }, fail)).rejects.toThrow('failed')
  expect(await status()).toMatchObject({ outcome: 'failed', lastSuccessAt: undefined })
})

test('after the tick was deleted by hand, the success of an earlier tick is not repeated', async () => {
  const { other } = fleet()
  await other.run({ at: 2 })
  const name = tickNameOf('x')
  const reply = await other.engine.execute({ op: 'record.inspect', name }, newDelivery())
  const text = 'text' in reply ? reply.text : ''
  await other.engine.execute({ op: 'record.replace', name, expected: text, text: '' }, newDelivery())
  expect(await other.run({ at: 1 })).toEqual({ ran: true, value: 1 })
  expect(await other.run({ at: 1 })).toEqual({ ...DONE, outcome: 'succeeded' })
})

test('the announcement and the claim share one `unavailableAfter`', async () => {
  const { clock, host } = fleet()
  const { run, engine } = host()
  engine.interceptor = ({ op }, send) =>
    ['record.replace', 'tick.claim'].includes(op) ? unavailable('not-applied') : send()
  const result = trackPromise(run({ at: 1, unavailableAfter: 10_000 }))
  await clock.advance(10_000)
  expect(result.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
})

test('a success is recorded after an outage that outlasts `once`, and the lock is released only then', async () => {
  const { clock, host, other, status } = fleet()
  const { run, cutOff, engine } = host()
  const result = trackPromise(run({ at: 1 }, () => cutOff(25_000)))
  await clock.advance(10_001)
  expect(result.value).toEqual({ ran: true, value: undefined })
  expect(await other.run({ at: 1 })).toEqual({ ...DONE, outcome: 'running' })
  await clock.advance(17_000)
  expect(await status()).toMatchObject({ attempt: 1, outcome: 'succeeded' })
  expect(engine.requests.findIndex(({ op }) => op === 'lock.release')).toBe(engine.requests.length - 1)
  expect(await other.run({ at: 2 })).toMatchObject({ ran: true })
})

test('a record that keeps failing holds the lock for one lease, even if renewals work', async () => {
  const { clock, host, other } = fleet()
  const { run, engine } = host()
  const diagnoses = collectEvents('holdfast:diagnosis', 'x')
  trackPromise(
    run({ at: 1 }, () => {
      engine.interceptor = ({ op }, send) => (op === 'record.replace' ? unavailable('not-applied') : send())
    }),
  )
  await clock.advance(LEASE_MS + 1)
  expect(diagnoses).toMatchObject([{ kind: 'run-unrecorded' }])
  expect(await other.run({ at: 1 })).toEqual({ ran: true, value: 2 })
})

test.for([
  [undefined, 'succeeded'],
  [1_000, 'crashed'],
] as const)('close() with a drain of %s leaves a pending record as %s', async ([drainMs, outcome]) => {
  const { clock, host, status } = fleet()
  const { run, cutOff, runtime, engine } = host()
  const closing = trackPromise(run({ at: 1 }, () => cutOff(18_000)).then(() => runtime.close(drainMs)))
  await clock.advance(12_000)
  // A release must not overtake the record.
  expect(engine.requests.map(({ op }) => op)).not.toContain('lock.release')
  await clock.advance(9_000)
  expect(closing.settled).toBe(true)
  expect(await status()).toMatchObject({ outcome })
})

test('`once` reports a lock that is stolen while the record of the end is still pending', async () => {
  const { clock, host, other } = fleet()
  const { run, engine } = host()
  const result = trackPromise(
    run({ at: 1 }, async () => {
      await pause(clock, 5_000, true)
      engine.interceptor = ({ op }, send) => (op === 'record.replace' ? unavailable('not-applied') : send())
    }),
  )
  await clock.advance(6_000)
  await new PlainLeaseLock(other.runtime, JOB, true).forceRelease()
  await clock.advance(10_000)
  expect(result.error).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
})
