import { diagnose, warn } from '../../diagnostics.js'
import { EngineError } from '../../engine/engine.js'
import { asText } from '../../identity.js'
import type { Call } from '../commands/call.js'
import { LockCall } from '../waiting/lock-call.js'
import { holdersAround, tellCircles } from './circles.js'
import { unavailable } from '../commands/trouble.js'
import { Lookout } from '../commands/lookout.js'
import { UNNOTED } from '../commands/call-sites.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { suspectSelfWaits } from './self-wait.js'
import { whomOf } from './whom.js'

const LOOK_MS = 1_000
/** So many places of calls that wait for the same are named. */
const NAMED = 3
/** So many messages come at once, even if a server that hangs keeps everybody waiting. */
const AT_ONCE = 10

/**
 * Looks after the calls that have to wait: tells of those that wait for each other or for long, and ends those whose client
 * was closed. Whoever is served at the first attempt is not even noted.
 */
export class LongWaits {
  readonly #runtime: LockRuntime
  readonly #calls: () => readonly Call[]
  readonly #lookout: Lookout
  /** Whose holders are being asked for. */
  readonly #asked = new Set<string>()
  /** Ends listening for the end of the client, which begins with the first wait. */
  #leave: (() => void) | undefined

  /** `calls`: all that are under way. */
  constructor(runtime: LockRuntime, calls: () => readonly Call[]) {
    const { longWait, lockWatchdogTimeout } = runtime.settings
    const everyMs = Math.min(LOOK_MS, lockWatchdogTimeout, longWait === 0 ? LOOK_MS : longWait)
    this.#runtime = runtime
    this.#calls = calls
    this.#lookout = new Lookout(runtime.clock, everyMs, () => this.#look())
  }

  /** A call has to wait. */
  begin(): void {
    if (this.#runtime.closed) return
    this.#lookout.begin()
    this.#leave ??= this.#runtime.commands.engine.onClosed?.(() => {
      this.#endCutOff()
    })
  }

  /** Stops for good. */
  close(): void {
    this.#lookout.close()
    this.#leave?.()
    this.#leave = undefined
  }

  #look(): boolean {
    this.#endCutOff()
    const calls = this.#calls().filter(({ parent, fired }) => parent === undefined && !fired)
    const waiting = calls.filter((call) => call instanceof LockCall)
    tellCircles(waiting.filter(({ waitedMs }) => waitedMs >= LOOK_MS))
    suspectSelfWaits(this.#runtime, waiting)
    for (const pile of this.#piles(calls)) void this.#tell(pile)
    if (calls.length > 0) return true
    this.#leave?.()
    this.#leave = undefined
    return false
  }

  /** Those that have waited for long, each with the others that wait for the same: one message for all is enough. */
  #piles(calls: readonly Call[]): readonly (readonly Call[])[] {
    const { longWait } = this.#runtime.settings
    if (longWait === 0) return []
    const piles = new Map<string, Call[]>()
    for (const call of calls) {
      if (call.explained || call.patient || this.#asked.has(keyOf(call))) continue
      const pile = piles.get(keyOf(call))
      if (pile !== undefined) pile.push(call)
      // The oldest comes first.
      else if (call.waitedMs >= longWait) piles.set(keyOf(call), [call])
    }
    return [...piles.values()].slice(0, AT_ONCE)
  }

  async #tell(pile: readonly Call[]): Promise<void> {
    const [first] = pile
    if (first === undefined) return
    const { what, title } = first
    this.#asked.add(keyOf(first))
    const asking = first instanceof LockCall ? whomOf(this.#runtime, first) : first.whom(this.#runtime)
    const whom = await asking.catch((error: unknown) => `cannot be asked for (${String(error)})`)
    this.#asked.delete(keyOf(first))
    // Meanwhile it may have got what it wanted; then the next one tells.
    if (first.over || first.fired) return
    for (const call of pile) call.explain()
    const sites = [...new Set(pile.map(({ site }) => String(site ?? UNNOTED)))]
    const others = pile.length > 1 ? ` (${String(pile.length)} calls of this process)` : ''
    const seconds = String(Math.round(first.waitedMs / 1_000))
    const message =
      `Waiting for ${what} '${title}' for ${seconds} s at ${sites.slice(0, NAMED).join(', ')}${others}: it ${whom}. ` +
      orderHint(first) +
      'If such waits are usual, set the option longWait (0: never tell)'
    diagnose(title, 'long-wait', message)
    warn('HOLDFAST_LONG_WAIT', message, title)
  }

  /** Their client was closed: what they wait for cannot come. */
  #endCutOff(): void {
    const closed = this.#runtime.commands.engine.closed === true
    for (const call of this.#calls()) {
      if (call.parent !== undefined || !call.isCutOff(closed)) continue
      const error = new EngineError('The client was closed', { kind: 'closed', outcome: 'not-applied' })
      call.fire(unavailable(error, call.title, call.noun))
    }
  }
}

/** Of two processes that take two locks in opposite order, each sees its own half. */
function orderHint(call: Call): string {
  const around =
    call instanceof LockCall ? [...holdersAround(call)].map(({ target }) => `'${asText(target.title)}'`) : []
  return around.length === 0
    ? ''
    : `The call runs under ${around.join(', ')}. If whoever has '${call.title}' waits for that, take locks in the same order ` +
        'everywhere, or all at once by multiLock(). '
}

function keyOf({ what, title }: Call): string {
  return `${what} ${title}`
}
