import type { CallbackEntry } from '../hold/callback-entry.js'
import { libraryPath } from '../commands/call-sites.js'

/**
 * Whether a lock's holder awaits the running code. `unseen` means that stack traces cannot show the answer.
 */
export type AwaitStatus = 'yes' | 'no' | 'unseen'

/** Deeper than any realistic nesting, but bounded, because each captured frame costs time. */
const MAX_STACK_FRAMES = 1_000

/**
 * Checks the async stack trace to see whether a holder awaits the calling async function, which makes that
 * function the holder's own work. Code that a queue, timer or server merely runs in the holder's async
 * context is awaited elsewhere, or not at all.
 */
export async function isAwaitedByHolder({
  frame,
  isAsync,
}: Pick<CallbackEntry, 'frame' | 'isAsync'>): Promise<AwaitStatus> {
  // Wait two microtasks for the await chain to form. The caller's caller starts awaiting in the first, or in
  // the second if an async function returns the promise.
  await Promise.resolve()
  await Promise.resolve()
  const trace = captureCallSites()
  const awaiting = trace.filter((site) => site.isAsync())
  if (frame !== undefined && awaiting.some((site) => site.getFunctionName() === frame.name)) return 'yes'
  // Without async stack traces, not even this function's own caller appears.
  if (awaiting.length === 0) return 'unseen'
  return isAsync || awaiting.some(userFramePredicate(trace)) || isPublicMethodAwaited(awaiting)
    ? 'no'
    : 'unseen'
}

/** Public methods that identify library frames even in a bundle, because bundlers do not rename methods. */
const PUBLIC_METHOD_NAMES: ReadonlySet<string | null> = new Set(['using', 'tryUsing'])

/**
 * Whether any function awaits one of the library's public methods. Such a function must be user code, which
 * file names cannot reveal in a bundle.
 */
function isPublicMethodAwaited(awaiting: readonly NodeJS.CallSite[]): boolean {
  const methodIndex = awaiting.findIndex((site) => PUBLIC_METHOD_NAMES.has(site.getFunctionName()))
  return methodIndex !== -1 && methodIndex < awaiting.length - 1
}

/**
 * Returns the names of all functions that await the calling async function. Empty without async stack traces.
 */
export async function awaitingFunctionNames(): Promise<ReadonlySet<string | null>> {
  await Promise.resolve()
  await Promise.resolve()
  const awaiting = captureCallSites().filter((site) => site.isAsync())
  return new Set(awaiting.map((site) => site.getFunctionName()))
}

/**
 * Returns a predicate that matches frames of user code. If any user frame appears in the await chain, the
 * program uses native async functions, so an awaiting holder would appear too.
 */
function userFramePredicate([nearest]: readonly NodeJS.CallSite[]): (site: NodeJS.CallSite) => boolean {
  const libraryPrefix = libraryPath(nearest?.getFileName() ?? '')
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
  const carrier: { readonly stack?: unknown } = {}
  const restore = [
    overrideErrorProperty('prepareStackTrace', (_error: unknown, sites: unknown) => sites),
    overrideErrorProperty('stackTraceLimit', MAX_STACK_FRAMES),
  ]
  Error.captureStackTrace(carrier, captureCallSites)
  const { stack } = carrier
  for (const undo of restore) undo()
  // If the formatter cannot be replaced, the stack is a string.
  return Array.isArray(stack) ? (stack as readonly NodeJS.CallSite[]) : []
}

/**
 * Sets a property of `Error`, unless it is frozen. The returned function restores the value by assignment,
 * because `delete` would deoptimize the object.
 */
function overrideErrorProperty(key: 'prepareStackTrace' | 'stackTraceLimit', value: unknown): () => void {
  const original: unknown = Reflect.get(Error, key)
  Reflect.set(Error, key, value)
  return () => {
    Reflect.set(Error, key, original)
  }
}
