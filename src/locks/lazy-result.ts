/**
 * Detects when the callback of `using` returns a lazy value, such as a stream or a generator. The work of
 * such a value would run only after the lock has been released.
 */
import { warn } from '../diagnostics.js'
import { captureAwaitingCallSite, SITE_NOT_CAPTURED } from '../lease/commands/call-sites.js'

/** The lock, callback and call site that produced a result. */
export interface ResultOrigin {
  readonly displayName: string
  readonly callback: (...args: never[]) => unknown
  /**
   * Whether a lazy result causes a warning or an error. This is the `lazyResults` option of the `Holdfast`.
   */
  readonly lazyResults: 'warn' | 'error'
  /**
   * The source location of the call that acquired the lock, if it was recorded. It is converted to a string
   * only when a warning is needed.
   */
  readonly site?: { toString(): string } | undefined
}

/** The maximum number of characters of a callback's source code that the warning quotes. */
const MAX_QUOTED_LENGTH = 80

const REMEDY_BY_LAZY_KIND = {
  'an Observable': 'return lastValueFrom(observable)',
  'a generator': 'iterate over it with for … of',
  'an async iterator': 'iterate over it with for await',
  'a stream': 'await its end, e.g. with pipeline() from node:stream/promises',
} as const

/**
 * The callbacks that have already caused a warning. Two keys are stored for each callback. The first combines
 * its call site and source code, because identical code may occur at many sites. The second is the source
 * code alone, and is used when the call site is unknown.
 */
const reportedCallbacks = new Set<string>()

/**
 * Warns if a callback returned a lazy value, such as an unread stream, whose work would run without the lock.
 * @throws TypeError if `lazyResults` is `'error'`
 */
export function checkLazyResult(
  value: unknown,
  { displayName, callback, lazyResults, site }: ResultOrigin,
): void {
  const lazyKind = typeof value === 'object' && value !== null ? lazyKindOf(value) : undefined
  if (lazyKind === undefined) return
  const sourceCode = Function.prototype.toString.call(callback)
  const singleLineSource = sourceCode.replace(/\s+/g, ' ')
  const message =
    `The callback holding '${displayName}' returned ${lazyKind}, whose work starts only when it is consumed. That work would run ` +
    `after the lock is released. Consume it inside the callback: ${REMEDY_BY_LAZY_KIND[lazyKind]}. The callback: ` +
    (singleLineSource.length > MAX_QUOTED_LENGTH
      ? `${singleLineSource.slice(0, MAX_QUOTED_LENGTH)}…`
      : singleLineSource)
  if (lazyResults === 'error') throw new TypeError(message)
  const callSite = String(site ?? captureAwaitingCallSite())
  // Warn once per callback and call site. Under load the call site may not have been recorded; the callback's
  // source code alone then identifies duplicates.
  if (reportedCallbacks.has(callSite === SITE_NOT_CAPTURED ? sourceCode : `${callSite} ${sourceCode}`)) return
  reportedCallbacks.add(sourceCode).add(`${callSite} ${sourceCode}`)
  warn('HOLDFAST_LAZY_RESULT', `${message}, at ${callSite}`, displayName)
}

function lazyKindOf(value: object): keyof typeof REMEDY_BY_LAZY_KIND | undefined {
  // Test with `in` first: some objects throw when a missing property is read.
  const hasMethod = (name: string | symbol): boolean =>
    name in value && typeof Reflect.get(value, name) === 'function'
  // An Observable that has `next` is an RxJS Subject, which is already running.
  if (hasMethod('subscribe') && hasMethod('pipe') && !hasMethod('next')) return 'an Observable'
  if (hasMethod('read') && hasMethod('pipe')) return isConsumed(value) ? undefined : 'a stream'
  if (hasMethod(Symbol.asyncIterator)) return isConsumed(value) ? undefined : 'an async iterator'
  return Object.prototype.toString.call(value) === '[object Generator]' ? 'a generator' : undefined
}

/** Whether a Node or web stream is being, or has been, consumed. */
function isConsumed(value: object): boolean {
  return ['readableDidRead', 'readableFlowing', 'destroyed', 'locked'].some(
    (name) => name in value && Reflect.get(value, name) === true,
  )
}
