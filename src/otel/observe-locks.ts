import { metrics, trace, type Meter, type Tracer } from '@opentelemetry/api'
import { describeValue } from '../util/errors.ts'
import { rejectUnknownKeys } from '../options/option-checks.ts'
import { createAttributeCache, type NamesOption } from './attributes.ts'
import { subscribeObserver } from './channels.ts'
import { LockMetrics } from './lock-metrics.ts'
import { LockSpans } from './lock-spans.ts'

/** Options for {@link observeLocks}. */
export interface ObserveOptions {
  /**
   * The meter to use; `false` disables metrics.
   * @defaultValue a meter from the global meter provider, which is looked up when a lock is first used
   */
  readonly meter?: Meter | false | undefined
  /** The tracer to use; `false` disables spans. @defaultValue a tracer of the global provider */
  readonly tracer?: Tracer | false | undefined
  /**
   * Whether metrics and spans include lock names. Each name creates its own series, so use `true` only with
   * few names. A function maps a name to a label (`lock:orders:42` to `orders`), or to undefined for none.
   * @defaultValue `false`
   */
  readonly names?: boolean | ((name: string) => string | undefined) | undefined
}

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof ObserveOptions>(['meter', 'tracer', 'names'])

/**
 * Records OpenTelemetry metrics and spans for the locks, semaphores and latches of every `Holdfast` in this
 * process. Call it only once, or events are counted twice. Recording errors are logged to OpenTelemetry's
 * `diag` and never affect a lock.
 *
 * @returns a function that stops recording
 * @throws TypeError if an option is invalid
 * @example
 * ```ts
 * import { observeLocks } from 'holdfast/otel'
 *
 * // Label `lock:orders:42` as `orders`, to keep the number of series small.
 * const stop = observeLocks({ names: (name) => name.replace(/^lock:/, '').split(':')[0] })
 * await holdfast.lock('lock:orders:42').using(() => doWork())
 * stop()
 * ```
 */
export function observeLocks(options: ObserveOptions = {}): () => void {
  rejectUnknownKeys(options, OPTION_NAMES, 'options of observeLocks')
  const meter = checkMeterOrTracer(options.meter, 'meter', 'createHistogram')
  const tracer = checkMeterOrTracer(options.tracer, 'tracer', 'startSpan')
  const attributesOf = createAttributeCache(checkNamesOption(options.names))
  const observers = [
    ...(meter === false
      ? []
      : [new LockMetrics(() => meter ?? metrics.getMeter(INSTRUMENTATION_SCOPE), attributesOf)]),
    ...(tracer === false
      ? []
      : [new LockSpans(tracer ?? trace.getTracer(INSTRUMENTATION_SCOPE), attributesOf)]),
  ]
  const unsubscribeFunctions = observers.map((observer) => subscribeObserver(observer))
  return () => {
    for (const unsubscribe of unsubscribeFunctions.splice(0)) unsubscribe()
  }
}

/** The instrumentation scope name. */
const INSTRUMENTATION_SCOPE = 'holdfast'

function checkMeterOrTracer<T extends Meter | Tracer>(
  value: T | false | undefined,
  optionName: 'meter' | 'tracer',
  method: keyof T,
): T | false | undefined {
  if (value === undefined || value === false) return value
  // Check for a method instead of a class, because a program may load several copies of the OpenTelemetry
  // API.
  const candidate = value as Partial<T> | null
  if (typeof candidate === 'object' && typeof candidate?.[method] === 'function') return value
  const expectedType = optionName === 'meter' ? 'Meter (from getMeter())' : 'Tracer (from getTracer())'
  throw new TypeError(`${optionName} must be a ${expectedType} or false, but is ${describeValue(value)}`)
}

function checkNamesOption(names: ObserveOptions['names']): NamesOption {
  if (names === undefined) return false
  if (typeof names === 'boolean' || typeof names === 'function') return names
  throw new TypeError(`names must be a boolean or a function, but is ${describeValue(names)}`)
}
