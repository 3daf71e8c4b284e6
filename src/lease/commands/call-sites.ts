/** A location in the user's code. The stack is captured at once, but formatted only on demand. */
export class CallSite {
  readonly #trace: { readonly stack?: string } = {}
  readonly #libraryFrameCount: number

  /**
   * Captures the stack. `libraryFrames` is the expected number of library frames above the user's frame. In a
   * bundle, the library and the user's code share a file name, so the user's frame may have to be found by
   * counting.
   */
  constructor(libraryFrames: number) {
    this.#libraryFrameCount = libraryFrames
    const originalStackTraceLimit = Error.stackTraceLimit
    // Capture no more frames than needed, because each frame slows down the acquire. An assignment would throw if
    // `Error` is frozen.
    Reflect.set(Error, 'stackTraceLimit', libraryFrames + 1)
    Error.captureStackTrace(this.#trace, CallSite)
    Reflect.set(Error, 'stackTraceLimit', originalStackTraceLimit)
  }

  /** Returns the user's stack frame as the stack trace prints it. */
  toString(): string {
    const { stack } = this.#trace
    // A custom `Error.prepareStackTrace` can return any value.
    if (typeof stack !== 'string') return UNKNOWN_SITE
    const lines = stack.split('\n').filter((line) => line.trimStart().startsWith('at '))
    return (
      (firstUserFrame(lines) ?? lines[this.#libraryFrameCount])?.trim().replace(/^at /, '') ?? UNKNOWN_SITE
    )
  }
}

const UNKNOWN_SITE = 'an unknown call site'

/**
 * Matches the stack frame of one of the library's public methods. Bundlers rename functions and classes, but
 * not methods.
 */
const PUBLIC_METHOD_FRAME_PATTERN =
  /^\s*at (?:async )?[^\s(]+\.(?:acquire|tryAcquire|adopt|using|tryUsing|singleFlight|campaign|run|wait|tryWait) /

/**
 * Returns the path prefix that all of the library's stack frames share, given the file name of one such
 * frame. The prefix is the `src` folder when running from source, and the build's main file otherwise. In a
 * bundle, that file also contains the user's program.
 */
export function libraryPath(file: string): string {
  return /^.*[\\/]src[\\/](?=.*\.ts$)/.exec(file)?.[0] ?? file
}

/** Returns the first line of a stack trace that is outside the library. */
function firstUserFrame(lines: readonly string[]): string | undefined {
  const file = /([^\s(]+):\d+:\d+\)?$/.exec(lines[0] ?? '')?.[1]
  if (file === undefined) return undefined
  const libraryPrefix = libraryPath(file)
  const methodIndex =
    libraryPrefix === file ? lines.findIndex((line) => PUBLIC_METHOD_FRAME_PATTERN.test(line)) : -1
  if (methodIndex !== -1) return lines[methodIndex + 1]
  const userLines = lines.filter((line) => !line.includes(libraryPrefix))
  // In an async trace, a Node-internal frame may precede the program's function.
  return userLines.find((line) => !line.includes('(node:')) ?? userLines[0]
}

/**
 * Captures the location in the user's code that awaits the current operation. Call it only while one of the
 * library's public methods is running.
 */
export function captureAwaitingCallSite(): CallSite {
  return new CallSite(FRAMES_TO_AWAITING_CALLER)
}

/** Placeholder for a call site that was not captured. */
export const SITE_NOT_CAPTURED = 'an unrecorded call site'

/** An upper bound on the library frames between the user's call and `CallSites.capture`. */
const MAX_LIBRARY_FRAMES = 10
/**
 * The number of stack frames between the point of capture and the user code that awaits a public method. From
 * the innermost, they are `captureAwaitingCallSite`, its caller, the library function that awaited the user's
 * callback, a Node.js-internal frame, and `tryUsing`.
 */
const FRAMES_TO_AWAITING_CALLER = 5
const MAX_CAPTURE_BURST = 20
const CAPTURE_REFILL_INTERVAL_MS = 10

/** The members of `Call` that are needed to capture its call site. */
export interface TracedCall {
  readonly parent: object | undefined
  readonly startedMs: number
  readonly insideLease: boolean
  site: CallSite | undefined
}

/**
 * Captures the call sites of acquires. A stack trace is a large part of the cost of an acquire, so captures
 * are rate-limited: a short burst, then one every 10 ms.
 */
export class CallSites {
  #remainingCaptures = MAX_CAPTURE_BURST
  #refilledAtMs = -Infinity

  /**
   * Records where in the user's code a call was made, unless the rate limit for stack captures is exceeded.
   * The limit does not apply if the caller already holds the same lock. Calls for the members of a multi-lock
   * or quorum lock are skipped, because their parent call records the location.
   */
  capture(call: TracedCall): void {
    if (call.parent !== undefined) return
    const nowMs = call.startedMs
    if (this.#remainingCaptures < MAX_CAPTURE_BURST) {
      const refillCount = Math.floor((nowMs - this.#refilledAtMs) / CAPTURE_REFILL_INTERVAL_MS)
      if (refillCount > 0) {
        this.#remainingCaptures = Math.min(MAX_CAPTURE_BURST, this.#remainingCaptures + refillCount)
        this.#refilledAtMs = nowMs
      }
    } else this.#refilledAtMs = nowMs
    if (this.#remainingCaptures > 0) this.#remainingCaptures -= 1
    else if (!call.insideLease) return
    call.site = new CallSite(MAX_LIBRARY_FRAMES)
  }
}
