/** One holder and a rival on the memory store, with the rules that must hold in every combination. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import {
  connect,
  ManualClock,
  type AcquireOptions,
  type CloseOptions,
  type HoldfastOptions,
  type Lease,
} from '../../../src/index.ts'
import { trackPromise } from '../../support/intercepting-engine.ts'
import { DEFAULT_EFFECT, type Option, type Process, type Subject, type Way } from './features.ts'

const STEP_MS = 500
const DRAIN_MS = 100

interface Setup {
  readonly subject: Subject
  readonly way: Way
  readonly options: AcquireOptions
  readonly effect: typeof DEFAULT_EFFECT
  readonly clock: ManualClock
  readonly own: Process
  readonly rival: Process
}

export async function setUp(subject: Subject, way: Way, rows: readonly Option[]): Promise<Trial> {
  const clock = new ManualClock()
  const options: AcquireOptions = {}
  const effect = { ...DEFAULT_EFFECT }
  const settings: HoldfastOptions = { clock, lockWatchdogTimeout: effect.ttl, identity: false }
  for (const row of rows) {
    Object.assign(options, row.call)
    Object.assign(settings, row.instance)
    Object.assign(effect, row.effect)
  }
  const id = randomUUID()
  const open = (store: string) => connect(`memory:${id}-${store}`, settings)
  const start = () => Promise.all([open('first'), ...(subject.furtherStores ?? []).map(open)])
  return new Trial({ subject, way, options, effect, clock, own: await start(), rival: await start() })
}

export class Trial {
  readonly setup: Setup
  lease: Lease | undefined
  #call: ReturnType<typeof trackPromise> = { settled: false }
  #endWork: ((fails: boolean) => void) | undefined
  #grantedAt = 0
  /** When the store drops the lock. Infinity while it is renewed. */
  #expiresAt = Infinity
  /** When the holder must give up the lease, even if the store still has it. */
  #abortsAt = Infinity

  constructor(setup: Setup) {
    this.setup = setup
  }

  get shouldHold(): boolean {
    return this.setup.clock.now() < Math.min(this.#expiresAt, this.#abortsAt)
  }

  /** Calls for the object, behind a holder in the process `behind`. The work then runs until {@link end}. */
  async obtain(behind?: Process): Promise<void> {
    const { subject, way, options, effect, clock, own } = this.setup
    const first = behind && (await subject.opponent(behind).tryAcquire())
    const work = (lease?: Lease) =>
      new Promise<void>((resolve, reject) => {
        this.lease = lease
        this.#grantedAt = clock.now()
        this.#endWork = (fails) => (fails ? reject(new Error('the work failed')) : resolve())
      })
    this.#call = trackPromise(way.hold(own, options, work))
    await clock.advance(0)
    assert.ifError(this.#call.error)
    assert.equal(this.#endWork === undefined, behind !== undefined, 'the call waits only behind a holder')
    await first?.release()
    await clock.advance(0)
    // A spin lock is not woken.
    if (this.#endWork === undefined) await clock.advance(STEP_MS)
    assert(this.#endWork, 'the work starts')
    if (this.lease) assert.equal(await this.#storedTtl(), effect.ttl, 'the store has the TTL that was asked')
    if (!effect.renewed) this.#expiresAt = this.#grantedAt + effect.ttl
    this.#abortsAt = this.#grantedAt + effect.maxHold
    await this.work(0)
  }

  /** Lets time pass, and compares the lease with the options and the store. */
  async work(ms: number): Promise<void> {
    const { lease } = this
    await this.setup.clock.advance(ms)
    if (this.shouldHold) assert(!(await this.#rivalEnters()), 'there is one holder')
    if (lease === undefined) return
    assert.equal(lease.signal.aborted, !this.shouldHold, 'the lease lasts as long as was asked')
    assert.equal(lease.held, this.shouldHold, 'held agrees with the signal')
    assert(lease.remaining <= (await this.#storedTtl()), 'the lease ends before the store drops it')
  }

  async extend(ms: number): Promise<void> {
    const ttl = Math.max(ms, await this.#storedTtl())
    await this.lease?.extend(ms)
    assert.equal(await this.#storedTtl(), ttl, 'extend() raises the TTL, and never lowers it')
    if (!this.setup.subject.lacks.includes('fixed lease')) this.#expiresAt = this.setup.clock.now() + ttl
  }

  async steal(): Promise<void> {
    const { subject, rival, clock } = this.setup
    await subject.steal?.(rival)
    this.#expiresAt = clock.now()
  }

  /** Ends the work, and checks its result and what it leaves in the store. */
  async end({ fails = false } = {}): Promise<void> {
    const { way, effect, clock, rival } = this.setup
    const isWaived = fails && way.style === 'using' && !effect.minHoldOnError
    const isGone = this.lease !== undefined && (await this.#storedTtl()) === 0
    const keptMs = isWaived || isGone ? 0 : Math.max(0, this.#grantedAt + effect.minHold - clock.now())
    this.#endWork?.(fails)
    await clock.advance(0)
    assert(this.#call.settled, 'the call ends with its work')
    assert.equal(
      'error' in this.#call,
      fails || !this.shouldHold,
      'the call rejects after a failure or a loss',
    )
    const outcome = fails ? 'failed' : this.lease?.signal.aborted === true ? 'unknown' : 'succeeded'
    for (const job of await rival[0].jobs()) assert.equal(job.outcome, outcome, 'the job is recorded')
    assert.equal(await this.#storedTtl(), keptMs, 'the lock stays taken only for minHold')
    await clock.advance(keptMs)
  }

  /** Closes the holder's process. The work takes another half second after its lease has ended. */
  async close(options: CloseOptions): Promise<void> {
    const { way, clock, own } = this.setup
    const wasLost = !this.shouldHold
    const isLeftToExpire = way.style === 'bare' && wasLost
    const ttl = await this.#storedTtl()
    const closing = own.map((holdfast) => trackPromise(holdfast.close({ drain: DRAIN_MS, ...options })))
    if (this.lease) {
      if (!wasLost) await clock.advance(DRAIN_MS)
      this.#abortsAt = clock.now()
      await this.work(STEP_MS)
    }
    assert.equal(closing[0]?.settled, isLeftToExpire, 'close() waits for all work that it may have stopped')
    if (this.lease && ttl > DRAIN_MS + STEP_MS)
      assert(!(await this.#rivalEnters()), 'close() frees no lock under work')
    if (isLeftToExpire) {
      assert.equal(
        await this.#storedTtl(),
        Math.max(0, ttl - STEP_MS),
        'a lost lease without a callback is left',
      )
      await clock.advance(ttl)
    }
    await this.end({ fails: true })
    assert(
      closing.every(({ settled }) => settled),
      'close() returns once the work has ended',
    )
  }

  async assertNothingLeft(): Promise<void> {
    const { clock, own, rival } = this.setup
    assert(await this.#rivalEnters(), 'the next caller gets in')
    await clock.advance(0)
    for (const holdfast of rival)
      for await (const { name } of holdfast.locks()) assert.fail(`${name} is left`)
    for (const holdfast of [...own, ...rival]) {
      const { held, waiting, queues, pending, compensating } = holdfast.stats()
      assert.equal(held + waiting + queues + pending + compensating, 0, 'the instance is idle')
      await holdfast.close()
    }
    assert.equal(clock.pendingTimers, 0, 'no timer is left')
  }

  /** After a failure, open instances would outlive the test. */
  async abandon(): Promise<void> {
    const { clock, own, rival } = this.setup
    this.#endWork?.(true)
    for (const holdfast of [...own, ...rival]) void holdfast.close({ drain: 0 })
    await clock.advance(10_000)
  }

  async #rivalEnters(): Promise<boolean> {
    const lease = await this.setup.subject.opponent(this.setup.rival).tryAcquire()
    await lease?.release()
    return lease !== null
  }

  async #storedTtl(): Promise<number> {
    for await (const { remaining } of this.setup.rival[0].locks({ pattern: 'a' })) return remaining
    return 0
  }
}
