/** Detects lazy callback results, whose work would start only after the release. */
import { warn } from '../diagnostics.js'
import { captureAwaitingSite, SITE_NOT_CAPTURED } from '../lease/commands/call-sites.js'

/** The lock, callback and call site that produced a result. */
export interface ResultOrigin {
  readonly displayName: string
  readonly callback: (...args: never[]) => unknown
  /** The `Holdfast` option of the same name. */
  readonly lazyResults: 'warn' | 'error'
  /** The call site of the acquire, if the object records it. Formatted only on demand. */
  readonly site?: { toString(): string } | undefined
}

/** How many characters of a callback's source to quote. */
const MAX_QUOTED_LENGTH = 80

const REMEDIES = {
  'an Observable': 'return lastValueFrom(observable)',
  'a generator': 'iterate over it with for … of',
  'an async iterator': 'iterate over it with for await',
  'a stream': 'await its end, e.g. with pipeline() from node:stream/promises',
} as const

/**
 * The callbacks that have already caused a warning. Each is recorded twice: by its source text, and by call
 * site plus source text, because the same text may occur at many sites.
 */
const reportedCallbacks = new Set<string>()

/** Warns about a result whose work has not started. @throws TypeError if `lazyResults` is `'error'` */
export function checkLazyResult(
  value: unknown,
  { displayName, callback, lazyResults, site }: ResultOrigin,
): void {
  const kind = typeof value === 'object' && value !== null ? lazyKindOf(value) : undefined
  if (kind === undefined) return
  const sourceCode = Function.prototype.toString.call(callback)
  const text = sourceCode.replace(/\s+/g, ' ')
  const message =
    `The callback holding '${displayName}' returned ${kind}, whose work starts only when it is consumed: after the release, ` +
    `without the lock. Consume it inside the callback: ${REMEDIES[kind]}. The callback: ` +
    (text.length > MAX_QUOTED_LENGTH ? `${text.slice(0, MAX_QUOTED_LENGTH)}…` : text)
  if (lazyResults === 'error') throw new TypeError(message)
  const callSite = String(site ?? captureAwaitingSite())
  // Under load, not every call site is recorded. If this one was not, warn only once per source text; a later
  // call will have its call site.
  if (reportedCallbacks.has(callSite === SITE_NOT_CAPTURED ? sourceCode : `${callSite} ${sourceCode}`)) return
  reportedCallbacks.add(sourceCode).add(`${callSite} ${sourceCode}`)
  warn('HOLDFAST_LAZY_RESULT', `${message}, at ${callSite}`, displayName)
}

function lazyKindOf(value: object): keyof typeof REMEDIES | undefined {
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
