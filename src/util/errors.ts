import { types } from 'node:util'

/**
 * Whether a value is an error, including one from another realm. Under Jest, the errors of Node's sockets are not
 * an `instanceof Error`.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value)
}

/**
 * Returns a signal's abort reason. Signals from older libraries have none, so this falls back to an
 * `AbortError`, as native signals do.
 */
export function abortReason(signal: AbortSignal): unknown {
  const reason: unknown = signal.reason
  return reason === undefined ? new DOMException('This operation was aborted', 'AbortError') : reason
}

/** Redacts the user name, the password and all query parameter values in a URL or URL-like string. */
export function withoutSecrets(text: string): string {
  return text
    .replace(/^[^/]*@|\/\/.*@/s, (secret) => (secret.startsWith('//') ? '//…@' : '…@'))
    .replace(/([?&][^=&]*=|password=)[^&]*/gi, '$1…')
}

/** Whether a value can be awaited like a promise, as the queries of many ORMs can. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function'
}

/** Describes a value for an error message. */
export function describeValue(value: unknown): string {
  if (value === null) return 'null'
  switch (typeof value) {
    case 'string':
      return `the string ${JSON.stringify(value)}`
    case 'number':
    case 'boolean':
    case 'bigint':
    case 'undefined':
      return String(value)
    case 'object':
      if (isThenable(value)) return 'a promise'
      return Array.isArray(value) ? 'an array' : 'an object'
    default:
      return `a ${typeof value}`
  }
}
