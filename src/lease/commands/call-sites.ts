import type { Call } from './call.js'

/** A call site, formatted only when it is asked for. */
export class CallSite {
  readonly #holder: { readonly stack?: string } = {}
  readonly #ours: number

  /** Remembers the current stack. `ours`: so many of its frames are the library's own, if their files do not tell. */
  constructor(ours: number) {
    this.#ours = ours
    const limit = Error.stackTraceLimit
    // No deeper than needed: this is on the path of many an acquire.
    Error.stackTraceLimit = ours + 1
    Error.captureStackTrace(this.#holder, CallSite)
    Error.stackTraceLimit = limit
  }

  /** The caller's line. */
  toString(): string {
    const { stack } = this.#holder
    // Programs may put a formatter of their own in place, which gives anything.
    if (typeof stack !== 'string') return UNKNOWN
    const lines = stack.split('\n').filter((line) => line.trimStart().startsWith('at '))
    return (programLine(lines) ?? lines[this.#ours])?.trim().replace(/^at /, '') ?? UNKNOWN
  }
}

const UNKNOWN = 'an unknown place'

/** What programs call. Bundlers change the names of functions and classes, but not those of methods. */
const OUR_METHOD = /^\s*at (?:async )?([^\s(]+\.(?:acquire|tryAcquire|using|tryUsing|campaign|run)) /

/** The first line of a trace that is not the library's own. */
function programLine(lines: readonly string[]): string | undefined {
  const file = /([^\s(]+):\d+:\d+\)?$/.exec(lines[0] ?? '')?.[1]
  if (file === undefined) return undefined
  // All of the library lies in one folder, or, as a package, in one file: in a bundle that is the program's, too.
  const ours = file.replace(/lease[\\/]commands[\\/]call-sites\.ts$/, '')
  const method = ours === file ? lines.findIndex((line) => OUR_METHOD.test(line)) : -1
  if (method !== -1) {
    const [name, caller] = [method, method + 1].map((at) => OUR_METHOD.exec(lines[at] ?? '')?.[1])
    // What explains a method that was passed on without its object stands behind it, under the same name.
    return lines[method + (caller === name ? 2 : 1)]
  }
  const foreign = lines.filter((line) => !line.includes(ours))
  // Where a program awaits, a line of Node's own may stand before its function.
  return foreign.find((line) => !line.includes('(node:')) ?? foreign[0]
}

/** The place of whoever awaits the running code, which one of our methods has called. */
export function awaitingSite(): CallSite {
  return new CallSite(AWAITED_FRAMES)
}

/** Stands for a place that was not noted. */
export const UNNOTED = 'a place that was not noted'

/** At most so many frames are ours: `note`, `runCall`, the acquiring, two private methods, the method itself, and its wrapper. */
const OUR_FRAMES = 7
/** This function, the one that asks for the place, the one that has awaited the callback, one of Node's, and `tryUsing`. */
const AWAITED_FRAMES = 5
const MOST = 20
const REFILL_MS = 10

/**
 * Notes where locks are asked for. A stack trace takes as long as a good part of an acquire: some in a row are free,
 * after that one comes each 10 ms.
 */
export class CallSites {
  #left = MOST
  #refilledAtMs = -Infinity

  /** Tells a call its site, unless too many were noted just now. The parts of a call have the site of their parent. */
  note(call: Call): void {
    if (call.parent !== undefined) return
    const nowMs = call.startedMs
    if (this.#left < MOST) {
      const refill = Math.floor((nowMs - this.#refilledAtMs) / REFILL_MS)
      if (refill > 0) {
        this.#left = Math.min(MOST, this.#left + refill)
        this.#refilledAtMs = nowMs
      }
    } else this.#refilledAtMs = nowMs
    if (this.#left > 0) this.#left -= 1
    else if (!call.underLease) return
    call.calledAt(new CallSite(OUR_FRAMES))
  }
}
