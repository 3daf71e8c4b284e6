import { AsyncResource } from 'node:async_hooks'
import type { Clock, Timer } from '../../clock.js'
import { diagnose, events, type LockEvent } from '../../diagnostics.js'
import { newDelivery, type Delivery } from '../../engine/engine.js'
import type { RenewReply, RenewResult } from '../../engine/operations.js'
import type { Commands } from '../commands/commands.js'
import { Schedule } from './schedule.js'
import { typeOf, type LockTypeName } from '../targets/target.js'
import { wallOffset, type Proof, type Hold } from './hold.js'

const BATCH = 100
/** A command is closed when the owners in it have so many: an owner of permits is a list of ids. */
const BATCH_LETTERS = 20_000
/** Renewals that fall due within this part of the period go out together. */
const AHEAD = 0.1
/** So many batches go out at once; what is more waits for a part of the period, so that all of it is spread. */
const AT_ONCE = 10
const PAUSES = 100
const FAST_RETRY_MS = 1_000
/** So often the clocks are compared while anything is held, since nobody tells of a sleep, or of a clock that was set. */
const COMPARE_MS = 1_000
/** `os.uptime()` counts whole seconds on some systems. */
const UPTIME_TOLERANCE_MS = 1_500
/** `Date.now()` counts whole milliseconds. */
const WALL_TOLERANCE_MS = 2

/** Where the renewal of one hold stands. */
export interface Renewal {
  /** When it is renewed next; `Infinity`: never. */
  atMs: number
  underWay: boolean
  /** The last renewal failed, perhaps because of another hold in the same command. */
  alone: boolean
}

/** What the watchdog needs to know. */
export interface WatchdogOptions {
  readonly commands: Commands
  readonly clock: Clock
  /** The TTL that renewals set. */
  readonly timeoutMs: number
  /** Called for each renewal that was confirmed. */
  readonly onRenewed?: (hold: Hold, nowMs: number) => void
}

/**
 * One scheduler for all holds of a `Holdfast`: it renews those with a watchdog every third of the
 * time-out (Redisson's rule), in batches, and ends each hold at its deadline. A late tick judges
 * deadlines before anything else.
 */
export class Watchdog {
  readonly timeoutMs: number
  readonly #commands: Commands
  readonly #clock: Clock
  readonly #schedule = new Schedule<Hold>()
  readonly #periodMs: number
  /** The scheduler belongs to the `Holdfast`, not to the request that happened to arm its timer. */
  readonly #context = new AsyncResource('HoldfastWatchdog')
  #closed = false
  #timer: Timer | undefined
  #timerAtMs = Infinity
  /** No renewals before this time: the last tick took all that may go out at once. */
  #restUntilMs = -Infinity
  /** How far the other clocks were ahead of the monotonic one when they were compared. */
  #uptimeOffsetMs: number
  #wallOffsetMs: number
  #onEmpty: (() => void) | undefined
  readonly #onRenewed: WatchdogOptions['onRenewed']
  /** When all were last confirmed, or will be, because a link was back. */
  #renewAllAtMs = -Infinity
  /** When a link was back the last time, or the machine awake: late answers to what was sent before prove nothing. */
  #soundSinceMs = -Infinity
  /** Ends listening for changes of the links, and for the end of a session, which begins with the first hold. */
  #leave: (() => void) | undefined

  constructor({ commands, clock, timeoutMs, onRenewed }: WatchdogOptions) {
    this.#onRenewed = onRenewed
    this.#commands = commands
    this.#clock = clock
    this.timeoutMs = timeoutMs
    this.#periodMs = timeoutMs / 3
    this.#uptimeOffsetMs = clock.uptime() - clock.now()
    this.#wallOffsetMs = wallOffset(clock)
  }

  /** All holds that are held. */
  holds(): readonly Hold[] {
    return this.#schedule.entries()
  }

  /** How many holds are held. */
  get size(): number {
    return this.#schedule.size
  }

  /** Takes a hold in, or looks at it anew after a change. */
  watch(hold: Hold, nowMs: number = this.#clock.now()): void {
    if (hold.state !== 'held') return
    // What the clocks did while nothing was held says nothing about this one.
    if (this.#timer === undefined) this.#compareClocks()
    if (!hold.renewable) hold.renewal.atMs = Infinity
    else if (hold.renewal.atMs === Infinity)
      // A hold of a lease with little time left, whose own acquire did not raise it, cannot wait for a whole period.
      hold.renewal.atMs = Math.min(
        nowMs + this.#periodOf(hold),
        hold.deadlineMs - Math.min(this.timeoutMs, hold.mostMs) / 2,
      )
    this.#plan(hold)
  }

  /** Somebody asks for a hold that the clocks put in doubt. */
  question(hold: Hold): void {
    this.#compareClocks()
    this.renewSoon(hold)
  }

  /** Renews a hold at once, or at that time, because it is in doubt. */
  renewSoon(hold: Hold, atMs: number = this.#clock.now()): void {
    if (hold.state !== 'held' || hold.renewal.underWay) return
    hold.renewal.atMs = Math.min(hold.renewal.atMs, atMs)
    this.#plan(hold)
  }

  /**
   * The answer to a renewal that was given up. The engine did what it was asked for, however slowly: that proves as much as
   * it would have in time, unless the link was replaced or the machine slept meanwhile, or something newer is known.
   */
  hearLate(
    asked: readonly Hold[],
    { results, givenMs }: RenewReply,
    { delivery, wallOffsetMs, ttlMs }: Asking,
  ): void {
    const sentAtMs = delivery.firstSentAtMs
    if (!delivery.once || sentAtMs <= this.#soundSinceMs) return
    asked.forEach((hold, i) => {
      if (hold.isNews(sentAtMs)) this.#judge(hold, results[i], { sentAtMs, wallOffsetMs, ttlMs, givenMs })
    })
  }

  /** Lets a hold go: from here on no reply counts for it. */
  readonly forget = (hold: Hold): void => {
    this.#schedule.remove(hold)
    if (this.#schedule.size === 0) this.#onEmpty?.()
  }

  /** Resolves when no hold is held any more. */
  empty(): Promise<void> {
    if (this.#schedule.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#onEmpty = resolve
    })
  }

  /** Stops for good. */
  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#leave?.()
    if (this.#closed) return
    this.#closed = true
    // Tools that look for what a program has left open, as Jest does, need to hear of that.
    this.#context.emitDestroy()
  }

  /** A third of the time that the engine gives, which may be less than it was asked for. */
  #periodOf({ mostMs }: Hold): number {
    return Math.min(this.#periodMs, mostMs / 3)
  }

  #plan(hold: Hold): void {
    const renewAtMs = hold.renewal.underWay ? Infinity : hold.renewal.atMs
    this.#schedule.put(hold, Math.min(hold.deadlineMs, hold.maxHoldAtMs, renewAtMs))
    this.#arm()
  }

  // A timer that fires too early costs one look; so it stays when the first hold goes.
  #arm(): void {
    const { first } = this.#schedule
    if (first === undefined) return
    const renewal = first.dueAtMs === first.renewal.atMs
    const dueAtMs = renewal ? Math.max(first.dueAtMs, this.#restUntilMs) : first.dueAtMs
    if (this.#timer !== undefined && this.#timerAtMs <= dueAtMs) return
    this.#leave ??= this.#listen()
    this.#timer?.cancel()
    const nowMs = this.#clock.now()
    this.#timerAtMs = Math.min(dueAtMs, nowMs + COMPARE_MS)
    this.#timer = this.#context.runInAsyncScope(() =>
      this.#clock.setTimer(
        () => {
          this.#timer = undefined
          this.#tick()
        },
        Math.max(0, this.#timerAtMs - nowMs),
        false,
      ),
    )
  }

  #listen(): () => void {
    const { engine } = this.#commands
    const ends = [engine.onLinkChange?.(this.#renewAll), engine.onSessionLost?.(this.#loseAll)]
    return () => {
      for (const end of ends) end?.()
    }
  }

  /** All that the engine held for this process is gone: nobody has to find that out one by one. */
  readonly #loseAll = (): void => {
    for (const hold of this.#schedule.entries()) hold.lose('expired')
  }

  #tick(): void {
    this.#compareClocks()
    const nowMs = this.#clock.now()
    const due: Hold[] = []
    // All must be through in half a period.
    const most = Math.max(AT_ONCE * BATCH, Math.ceil((2 * this.#schedule.size) / PAUSES))
    for (let hold = this.#schedule.first; hold !== undefined; hold = this.#schedule.first) {
      if (hold.dueAtMs > nowMs + this.#periodMs * AHEAD) break
      if (hold.deadlineMs <= nowMs) hold.lose('expired')
      else if (hold.maxHoldAtMs <= nowMs) hold.lose('max-hold')
      else if (hold.dueAtMs > nowMs && due.length === 0) break
      else if (due.length === most) break
      else if (hold.dueAtMs === hold.renewal.atMs && !hold.renewal.underWay) this.#take(hold, due)
      else if (hold.dueAtMs > nowMs) break
      // Its deadline was raised since.
      else this.#plan(hold)
    }
    if (due.length === most) this.#restUntilMs = nowMs + this.#periodMs / PAUSES
    this.#renew(due)
    this.#arm()
  }

  #take(hold: Hold, due: Hold[]): void {
    hold.renewal.underWay = true
    due.push(hold)
    this.#schedule.put(hold, Math.min(hold.deadlineMs, hold.maxHoldAtMs))
  }

  /** Another primary may not know of them: their holders hear of it now, and not at the next renewal. */
  readonly #renewAll = (): void => {
    const nowMs = this.#clock.now()
    this.#soundSinceMs = nowMs
    // A link that comes and goes all the time costs no more renewals than one that is down.
    if (this.#renewAllAtMs > nowMs) return
    this.#renewAllAtMs = Math.max(nowMs, this.#renewAllAtMs + FAST_RETRY_MS)
    for (const hold of this.#schedule.entries()) this.renewSoon(hold, this.#renewAllAtMs)
  }

  /** What the clocks put in doubt is confirmed now, and not only when somebody asks for it. */
  #compareClocks(): void {
    const nowMs = this.#clock.now()
    const uptimeOffsetMs = this.#clock.uptime() - nowMs
    const wallOffsetMs = this.#clock.wall() - nowMs
    const slept = uptimeOffsetMs - this.#uptimeOffsetMs > UPTIME_TOLERANCE_MS
    const ahead = wallOffsetMs - this.#wallOffsetMs > WALL_TOLERANCE_MS
    if (ahead || wallOffsetMs < this.#wallOffsetMs) this.#wallOffsetMs = wallOffsetMs
    if (slept) {
      this.#uptimeOffsetMs = uptimeOffsetMs
      this.#soundSinceMs = nowMs
    }
    for (const hold of slept || ahead ? this.#schedule.entries() : []) {
      if (slept) hold.doubt()
      if (hold.isDoubtful(wallOffsetMs)) this.renewSoon(hold)
    }
  }

  #renew(due: readonly Hold[]): void {
    const nowMs = this.#clock.now()
    const groups = new Map<string, Group>()
    let group: Group | undefined = undefined
    for (const hold of due) {
      const { type, name } = hold.target
      const slot = this.#commands.engine.batchKey(name)
      // A lease without a watchdog is only confirmed, with the time that it has left.
      const ttlMs = hold.wantedTtl(hold.watched ? this.timeoutMs : 1, nowMs)
      if (hold.renewal.alone || hold.inTransaction) {
        void this.#renewBatch([hold], { slot, ttlMs })
        continue
      }
      // On one server it is nearly always that of the one before.
      if (group?.type !== type || group.slot !== slot || group.ttlMs !== ttlMs)
        group = groupFor(groups, { type, slot, ttlMs, holds: [] })
      group.holds.push(hold)
    }
    for (const group of groups.values())
      for (const batch of batchesOf(group.holds)) void this.#renewBatch(batch, group)
  }

  async #renewBatch(batch: readonly Hold[], { slot, ttlMs }: Pick<Group, 'slot' | 'ttlMs'>): Promise<void> {
    const [first] = batch
    if (first === undefined) return
    const delivery = newDelivery()
    const asking = { delivery, wallOffsetMs: wallOffset(this.#clock), ttlMs }
    const onLate = (reply: RenewReply): void => {
      this.hearLate(batch, reply, asking)
    }
    try {
      const deadlineMs = this.#clock.now() + Math.min(this.#commands.timeoutMs, Math.max(10, this.#periodMs))
      const holds = batch.map(({ target, owner }) => ({ name: target.name, owner }))
      const operation = typeOf(first.target).renew(holds, ttlMs)
      const terms = { deadlineMs, keepAlive: false, onLate }
      const { results, givenMs } = await this.#commands.send(operation, delivery, terms)
      const proof = { ...asking, givenMs, sentAtMs: delivery.firstSentAtMs }
      batch.forEach((hold, i) => {
        hold.renewal.underWay = false
        // A hold that ended meanwhile is neither renewed nor lost.
        if (hold.state === 'held') this.#judge(hold, results[i], proof)
      })
    } catch (error) {
      for (const hold of batch) {
        // While a slot moves, one hold that cannot be renewed must not keep the others from it.
        hold.renewal.alone = slot !== ''
        this.#failed(hold, error)
      }
    }
  }

  /** What the engine said of one that is held. */
  #judge(hold: Hold, result: RenewResult | undefined, proof: Proof): void {
    if (result === 'renewed') this.#renewed(hold, proof, hold.deadlineMs - this.#clock.now())
    else hold.vanished()
  }

  #renewed(hold: Hold, proof: Proof, slackMs: number): void {
    const { title } = hold.target
    hold.prove(proof)
    if (hold.state !== 'held') return
    hold.renewal.alone = false
    hold.renewal.atMs = hold.renewable ? proof.sentAtMs + this.#periodOf(hold) : Infinity
    // What was sent before a doubt does not end it.
    if (hold.doubtful) hold.renewal.atMs = this.#clock.now() + 1
    this.#plan(hold)
    this.#onRenewed?.(hold, this.#clock.now())
    if (events.renewed.hasSubscribers) events.renewed.publish({ ...this.#about(hold), slack: slackMs })
    if (hold.watched && slackMs < this.timeoutMs / 2)
      diagnose(title, 'renewal-late', `Renewed with only ${String(Math.round(slackMs))} ms left`)
  }

  #about({ target, shown: owner }: Hold): LockEvent {
    return { lock: target.title, owner, type: typeOf(target).toldAs, engine: this.#commands.engine.name }
  }

  /** Tried again quickly: only "not yours" and the deadline end a hold. */
  #failed(hold: Hold, error: unknown): void {
    hold.renewal.underWay = false
    if (hold.state !== 'held') return
    const nowMs = this.#clock.now()
    if (events.renewFailed.hasSubscribers) {
      const slack = hold.deadlineMs - nowMs
      events.renewFailed.publish({ ...this.#about(hold), slack, error })
    }
    hold.renewal.atMs = nowMs + Math.min(FAST_RETRY_MS, this.#periodMs / 10)
    this.#plan(hold)
  }
}

/** A renewal that was sent. */
export interface Asking extends Pick<Proof, 'wallOffsetMs' | 'ttlMs'> {
  readonly delivery: Delivery
}

/** What one script can renew. */
interface Group {
  readonly type: LockTypeName
  /** In a cluster, its slot; elsewhere ''. */
  readonly slot: string
  readonly ttlMs: number
  readonly holds: Hold[]
}

function groupFor(groups: Map<string, Group>, empty: Group): Group {
  const key = `${empty.type} ${empty.slot} ${String(empty.ttlMs)}`
  const known = groups.get(key)
  if (known !== undefined) return known
  groups.set(key, empty)
  return empty
}

/** Renewals that go out in one command: so many owners, or fewer if these stand for many permits. */
function batchesOf(group: readonly Hold[]): readonly (readonly Hold[])[] {
  const batches: Hold[][] = []
  let letters = Infinity
  for (const hold of group) {
    const last = batches.at(-1)
    if (last === undefined || last.length === BATCH || letters > BATCH_LETTERS) {
      batches.push([hold])
      letters = hold.owner.length
    } else {
      last.push(hold)
      letters += hold.owner.length
    }
  }
  return batches
}
