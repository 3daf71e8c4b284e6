import { diagnose, warn } from '../../diagnostics.js'
import { EngineError } from '../../engine/engine.js'
import { printable } from '../../identity.js'
import type { Call } from '../commands/call.js'
import { LockCall } from '../waiting/lock-call.js'
import { holdersAround, tellCircles } from './deadlock.js'
import { unavailable } from '../commands/failures.js'
import { Lookout } from '../commands/periodic-check.js'
import { UNNOTED } from '../commands/call-sites.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { suspectSelfWaits } from './self-wait.js'
import { whomOf } from './describe-holders.js'

const LOOK_MS = 1_000
/** The maximum number of call sites that a warning lists. */
const NAMED = 3
/** The maximum number of warnings per check, even if a hung server keeps every caller waiting. */
const AT_ONCE = 10

/**
 * Monitors waiting calls: warns about deadlocks and long waits, and ends calls whose client was closed. A
 * call that succeeds at its first attempt never starts the monitoring.
 */
export class LongWaits {
  readonly #runtime: LockRuntime
  readonly #calls: () => readonly Call[]
  readonly #lookout: Lookout
  /** The objects whose holders are currently being fetched. */
  readonly #asked = new Set<string>()
  /** Stops listening for the client to close. Listening starts with the first wait. */
  #leave: (() => void) | undefined

  /** `calls` returns all calls in progress. */
  constructor(runtime: LockRuntime, calls: () => readonly Call[]) {
    const { longWait, lockWatchdogTimeout } = runtime.settings
    const everyMs = Math.min(LOOK_MS, lockWatchdogTimeout, longWait === 0 ? LOOK_MS : longWait)
    this.#runtime = runtime
    this.#calls = calls
    this.#lookout = new Lookout(runtime.clock, everyMs, () => this.#look())
  }

  /** Starts monitoring. Called whenever a call has to wait. */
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

  /**
   * Groups each long-waiting call with the other calls for the same object, so that one warning covers them.
   */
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
    // The call may have ended meanwhile. A later check then reports the next waiter.
    if (first.over || first.fired) return
    for (const call of pile) call.explain()
    const sites = [...new Set(pile.map(({ site }) => String(site ?? UNNOTED)))]
    const others = pile.length > 1 ? ` (${String(pile.length)} calls of this process)` : ''
    const seconds = String(Math.round(first.waitedMs / 1_000))
    const message =
      `Waiting for ${what} '${title}' for ${seconds} s at ${sites.slice(0, NAMED).join(', ')}${others}: it ${whom}. ` +
      orderHint(first) +
      'If such waits are usual, set the option longWait (0 turns this warning off)'
    diagnose(title, 'long-wait', message)
    warn('HOLDFAST_LONG_WAIT', message, title)
  }

  /** Ends the calls that cannot succeed because their client was closed. */
  #endCutOff(): void {
    const closed = this.#runtime.commands.engine.closed === true
    for (const call of this.#calls()) {
      if (call.parent !== undefined || !call.isCutOff(closed)) continue
      const error = new EngineError('The client was closed', { kind: 'closed', outcome: 'not-applied' })
      call.fire(unavailable(error, call.title, call.noun))
    }
  }
}

/**
 * A hint about lock order. When two processes take two locks in opposite order, each sees only its own half.
 */
function orderHint(call: Call): string {
  const around =
    call instanceof LockCall
      ? [...holdersAround(call)].map(({ target }) => `'${printable(target.title)}'`)
      : []
  return around.length === 0
    ? ''
    : `The call runs under ${around.join(', ')}. If whoever has '${call.title}' waits for that, take locks in the same order ` +
        'everywhere, or all at once by multiLock(). '
}

function keyOf({ what, title }: Call): string {
  return `${what} ${title}`
}
