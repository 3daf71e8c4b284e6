/** The fault rules of a proxy: matchers, gates, delays and drops. */
import { eventually } from './eventually.ts'
import type { Value } from './resp.ts'

/** One complete command from a client. */
export interface Request {
  /** The number of the client connection, starting at 1. */
  readonly connection: number
  /** The command name in upper case. */
  readonly name: string
  /** The command name and its arguments. */
  readonly argv: readonly string[]
  readonly bytes: Buffer
}

/** One complete reply, or a pub/sub message, which has no `request`. */
export interface Reply {
  readonly connection: number
  readonly request: Request | undefined
  readonly value: Value
  readonly bytes: Buffer
}

/**
 * Selects requests by command name (`'EVALSHA'`), by a pattern over the space-joined `argv`, or by a
 * predicate.
 */
export type Match = string | RegExp | ((request: Request) => boolean)

/** Selects replies. A name or pattern is matched against the request, and a predicate receives the reply. */
export type ReplyMatch = string | RegExp | ((reply: Reply) => boolean)

export function toPredicate(match?: Match): (request: Request) => boolean {
  if (match === undefined) return () => true
  if (typeof match === 'function') return match
  if (typeof match === 'string') return (request) => request.name === match.toUpperCase()
  return (request) => match.test(request.argv.join(' '))
}

export function toReplyPredicate(match?: ReplyMatch): (reply: Reply) => boolean {
  if (match === undefined) return () => true
  if (typeof match === 'function') return match
  const predicate = toPredicate(match)
  return (reply) => reply.request !== undefined && predicate(reply.request)
}

type Verdict = 'pass' | 'drop'

interface HeldItem<T> {
  readonly item: T
  readonly decide: (verdict: Verdict) => void
}

/** Holds back matching items until they are released or dropped. */
export class Gate<T> {
  readonly #match: (item: T) => boolean
  readonly #held: HeldItem<T>[] = []
  #seen = 0
  #open = false

  constructor(match: (item: T) => boolean) {
    this.#match = match
  }

  /** The items currently held, oldest first. */
  get held(): readonly T[] {
    return this.#held.map(({ item }) => item)
  }

  /** Waits until the gate has caught `count` items in total, and returns the newest one still held. */
  async caught(count = 1): Promise<T | undefined> {
    await eventually(() => this.#seen >= count, `the gate holds ${count}`)
    return this.held.at(-1)
  }

  /** Forwards all held items and disables the gate. */
  release(): void {
    this.#open = true
    this.#decideAll('pass')
  }

  /** Forwards the oldest held item. The gate stays active. */
  releaseNext(): void {
    this.#held.shift()?.decide('pass')
  }

  /** Silently discards all held items and disables the gate. */
  drop(): void {
    this.#open = true
    this.#decideAll('drop')
  }

  /** Called by the proxy. Resolves once the item is to be forwarded or dropped. */
  pass(item: T): Promise<Verdict> {
    if (this.#open || !this.#match(item)) return Promise.resolve('pass')
    this.#seen += 1
    return new Promise((decide) => this.#held.push({ item, decide }))
  }

  #decideAll(verdict: Verdict): void {
    for (const held of this.#held.splice(0)) held.decide(verdict)
  }
}

interface Delay {
  readonly ms: number
  readonly match: (request: Request) => boolean
}

interface Drop<T> {
  readonly match: (item: T) => boolean
  remaining: number
}

/** The rules of one proxy. */
export class Rules {
  mute = false
  requestDelays: Delay[] = []
  replyDelays: Delay[] = []
  requestGates: Gate<Request>[] = []
  replyGates: Gate<Reply>[] = []
  requestDrops: Drop<Request>[] = []
  replyDrops: Drop<Reply>[] = []
  replyLosses: ((reply: Reply) => boolean)[] = []

  clear(): void {
    this.mute = false
    for (const gate of [...this.requestGates, ...this.replyGates]) gate.release()
    this.requestDelays = []
    this.replyDelays = []
    this.requestGates = []
    this.replyGates = []
    this.requestDrops = []
    this.replyDrops = []
    this.replyLosses = []
  }
}

/** The longest delay that applies. */
export function delayOf(delays: readonly Delay[], request: Request | undefined): number {
  if (request === undefined) return 0
  return Math.max(0, ...delays.filter(({ match }) => match(request)).map(({ ms }) => ms))
}

/** Whether a drop rule matches the item. A match uses up one of the rule's remaining drops. */
export function takeDrop<T>(drops: readonly Drop<T>[], item: T): boolean {
  const drop = drops.find(({ remaining, match }) => remaining > 0 && match(item))
  if (drop === undefined) return false
  drop.remaining -= 1
  return true
}

/** Passes an item through the gates that exist when it arrives, in order. */
export async function passGates<T>(gates: readonly Gate<T>[], item: T): Promise<Verdict> {
  for (const gate of [...gates]) {
    if ((await gate.pass(item)) === 'drop') return 'drop'
  }
  return 'pass'
}
