import type { CallbackEntry } from '../hold/callback-entry.ts'
import { libraryPath } from '../commands/call-sites.ts'

/**
 * Whether a lock's holder awaits the running code. `unseen` means that this is unknown, because async stack
 * traces are missing or incomplete.
 */
export type AwaitStatus = 'yes' | 'no' | 'unseen'

/**
 * The maximum number of stack frames to capture. It exceeds any realistic nesting, but is finite because each
 * frame costs time.
 */
const MAX_STACK_FRAMES = 1_000

/**
 * Checks the async stack trace to see whether a lock's holder awaits the calling async function. If so, the
 * function is part of the holder's work. Unrelated code can inherit the holder's async context from a queue,
 * timer or server, but the holder does not await such code.
 */
export async function isAwaitedByHolder(
  entry: Pick<CallbackEntry, 'frame' | 'isAsync'>,
): Promise<AwaitStatus> {
  // An async stack trace lists only the functions that are already suspended at an `await`, so give the
  // callers time to get there. That takes one microtask, or two if an async function returns the promise
  // without awaiting it.
  await Promise.resolve()
  await Promise.resolve()
  // Read the frame only now. If the callback has ended meanwhile, its frame may serve another holder.
  const { frame, isAsync } = entry
  const trace = captureCallSites()
  const awaitingFrames = trace.filter((site) => site.isAsync())
  if (frame !== undefined && awaitingFrames.some((site) => site.getFunctionName() === frame.name))
    return 'yes'
  // The trace has no async frames at all, which means that async stack traces are not available.
  if (awaitingFrames.length === 0) return 'unseen'
  return isAsync || awaitingFrames.some(createUserFrameTest(trace)) || isPublicMethodAwaited(awaitingFrames)
    ? 'no'
    : 'unseen'
}

/** Public methods that identify library frames even in a bundle, because bundlers do not rename methods. */
const PUBLIC_METHOD_NAMES: ReadonlySet<string | null> = new Set(['using', 'tryUsing'])

/**
 * Whether a function in the stack trace awaits one of the library's public methods. Such a function must be
 * user code. This test works even in a bundle, where user code and the library have the same file name.
 */
function isPublicMethodAwaited(awaitingFrames: readonly NodeJS.CallSite[]): boolean {
  const methodIndex = awaitingFrames.findIndex((site) => PUBLIC_METHOD_NAMES.has(site.getFunctionName()))
  return methodIndex !== -1 && methodIndex < awaitingFrames.length - 1
}

/**
 * Returns the names of all functions that await the calling async function. Empty without async stack traces.
 */
export async function awaitingFunctionNames(): Promise<ReadonlySet<string | null>> {
  await Promise.resolve()
  await Promise.resolve()
  const awaitingFrames = captureCallSites().filter((site) => site.isAsync())
  return new Set(awaitingFrames.map((site) => site.getFunctionName()))
}

/**
 * Returns a predicate that tests whether a stack frame belongs to user code. Finding such a frame among the
 * async frames shows that the user's async functions were not transpiled, and therefore appear in async stack
 * traces.
 */
function createUserFrameTest([innermostFrame]: readonly NodeJS.CallSite[]): (
  site: NodeJS.CallSite,
) => boolean {
  const libraryPrefix = libraryPath(innermostFrame?.getFileName() ?? '')
  return (site) => {
    const file = site.getFileName()
    return typeof file === 'string' && !file.startsWith(libraryPrefix) && !file.startsWith('node:')
  }
}

/**
 * Captures the running functions and those that await them, bypassing the program's own stack formatter and
 * limit.
 */
function captureCallSites(): readonly NodeJS.CallSite[] {
  const traceTarget: { readonly stack?: unknown } = {}
  const restoreFunctions = [
    overrideErrorProperty('prepareStackTrace', (_error: unknown, sites: unknown) => sites),
    overrideErrorProperty('stackTraceLimit', MAX_STACK_FRAMES),
  ]
  Error.captureStackTrace(traceTarget, captureCallSites)
  const { stack } = traceTarget
  for (const restore of restoreFunctions) restore()
  // If `Error` is frozen, overriding `prepareStackTrace` had no effect, and `stack` is a string instead of an
  // array of frames.
  return Array.isArray(stack) ? (stack as readonly NodeJS.CallSite[]) : []
}

/**
 * Sets a property of the `Error` constructor, unless it is frozen. Returns a function that restores the old
 * value. That function assigns the value instead of using `delete`, which would make V8 deoptimize `Error`.
 */
function overrideErrorProperty(key: 'prepareStackTrace' | 'stackTraceLimit', value: unknown): () => void {
  const originalValue: unknown = Reflect.get(Error, key)
  Reflect.set(Error, key, value)
  return () => {
    Reflect.set(Error, key, originalValue)
  }
}
