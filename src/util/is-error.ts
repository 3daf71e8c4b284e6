import { types } from 'node:util'

/**
 * Whether a value is an error, including one from another realm. Under Jest, the errors of Node's sockets are not
 * an `instanceof Error`.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || types.isNativeError(value)
}
