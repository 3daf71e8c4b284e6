/**
 * Converts errors to plain data for logging. The result contains no cycles, no BigInt values and no internal
 * objects of a client library.
 */
import { EventEmitter } from 'node:events'
import { isError, withoutSecrets } from './errors.ts'

/** The maximum nesting depth that is copied. It limits the output for a long chain of causes. */
const MAX_DEPTH = 16
const MAX_COPIED_VALUES = 10_000

/**
 * The fields that are copied from another library's error. Clients also attach sockets, connection options and
 * command arguments, which may contain a password, so this is an allowlist.
 */
const CAUSE_FIELDS = [
  'code',
  'errno',
  'syscall',
  'address',
  'port',
  'sqlState',
  'severity',
  'kind',
  'outcome',
]

/**
 * Whether a value is a `HoldfastError`, even one from another copy of this package. Holdfast's process
 * warnings have similar codes, so the `lock` property is checked to exclude them.
 */
export function isFromHoldfast(value: unknown): value is Error & { readonly code: string } {
  if (!isError(value) || !('lock' in value) || !('code' in value)) return false
  return typeof value.code === 'string' && value.code.startsWith('HOLDFAST_')
}

/** Returns an error's name, code, message, own fields and causes. */
export function errorToJson(error: Error): unknown {
  return new JsonCopier().copyHoldfastError(error)
}

/**
 * Converts any value to a form that `JSON.stringify` accepts. Errors inside the value keep their message and
 * causes.
 */
export function toJsonValue(value: unknown): unknown {
  return new JsonCopier().copy(value)
}

/**
 * Copies one value into a JSON-safe form. It tracks the objects being copied to detect cycles, and counts
 * values to limit the size of the output.
 */
class JsonCopier {
  readonly #ancestors = new Set<object>()
  #valueCount = 0

  copyHoldfastError(error: Error): unknown {
    return this.#copyWithinLimits(error, () => this.#copyError(error, Object.keys(error)))
  }

  copy(value: unknown): unknown {
    this.#valueCount += 1
    if (typeof value === 'bigint' || typeof value === 'symbol') return value.toString()
    if (typeof value === 'function') return undefined
    if (typeof value !== 'object' || value === null) return value
    return this.#copyWithinLimits(value, () => this.#copyObject(value))
  }

  #copyWithinLimits(value: object, makeCopy: () => unknown): unknown {
    if (this.#ancestors.has(value)) return '[Circular]'
    if (this.#ancestors.size >= MAX_DEPTH || this.#valueCount > MAX_COPIED_VALUES) return '[Truncated]'
    this.#ancestors.add(value)
    try {
      return makeCopy()
    } catch {
      // A getter or proxy threw. Logging an error must not raise another one.
      return '[Unreadable]'
    } finally {
      this.#ancestors.delete(value)
    }
  }

  #copyObject(value: object): unknown {
    if (isFromHoldfast(value)) return this.#copyError(value, Object.keys(value))
    if (isError(value)) return this.#copyExternalError(value)
    if (Array.isArray(value)) return value.map((item) => this.copy(item))
    // Any other object is user data, such as a value that a callback threw. Respect its `toJSON` method, which may
    // exist to hide secrets.
    const json: unknown = hasToJson(value) ? value.toJSON() : value
    if (json !== value) return this.copy(json)
    // Replace an event emitter with its class name. It is probably a socket or a client, which may hold
    // secrets.
    return value instanceof EventEmitter
      ? classNamePlaceholder(value)
      : this.#copyFields(value, Object.keys(value))
  }

  #copyError(error: object, fields: readonly string[]): object {
    const { name, code, message, stack, cause, errors } = error as Readonly<Record<string, unknown>>
    const extraFields = fields.filter((field) => !['message', 'cause', 'errors', 'stack'].includes(field))
    const json = {
      name: this.copy(name),
      code: this.copy(code),
      message: typeof message === 'string' ? redact(message) : undefined,
      ...this.#copyFields(error, extraFields),
      ...(errors === undefined ? {} : { errors: this.#copyCause(errors) }),
      ...(cause === undefined ? {} : { cause: this.#copyCause(cause) }),
    }
    return typeof stack === 'string' ? withStack(json, redact(stack)) : json
  }

  #copyExternalError(error: object): object {
    const isScalar = (field: string): boolean =>
      ['string', 'number'].includes(typeof Reflect.get(error, field))
    return this.#copyError(error, CAUSE_FIELDS.filter(isScalar))
  }

  /**
   * Copies the `cause` of an error. If the cause is a plain object, only the fields in `CAUSE_FIELDS` are
   * copied, because the object may be a client's options and contain a password.
   */
  #copyCause(cause: unknown): unknown {
    if (typeof cause === 'string') return redact(cause)
    if (Array.isArray(cause))
      return this.#copyWithinLimits(cause, () => cause.map((item) => this.#copyCause(item)))
    if (typeof cause !== 'object' || cause === null || isError(cause)) return this.copy(cause)
    this.#valueCount += 1
    return this.#copyWithinLimits(cause, () =>
      isPlainObject(cause) ? this.#copyExternalError(cause) : classNamePlaceholder(cause),
    )
  }

  #copyFields(value: object, fields: readonly string[]): object {
    return Object.fromEntries(fields.map((field) => [field, this.copy(Reflect.get(value, field))]))
  }
}

/**
 * Adds the stack trace to an error's JSON form, because error reporters such as Sentry and Vitest display the
 * result of `toJSON()` instead of the error. The `stack` property is not enumerable, so it does not leak into
 * serialised HTTP responses.
 */
function withStack(json: object, stack: string): object {
  Object.setPrototypeOf(json, Error.prototype)
  return Object.defineProperty(json, 'stack', { value: stack, configurable: true, writable: true })
}

function hasToJson(value: object): value is { toJSON(): unknown } {
  return 'toJSON' in value && typeof value.toJSON === 'function'
}

function classNamePlaceholder(instance: object): string {
  return `[${instance.constructor.name}]`
}

/**
 * Whether a value is a plain object. Prototypes are not compared by identity, so this works across realms.
 */
function isPlainObject(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Removes passwords in URLs, and the arguments that Redis quotes when it rejects a command such as `HELLO`. */
function redact(message: string): string {
  return message
    .replace(/\S+/g, (word) => (mayContainSecret(word) ? withoutSecrets(word) : word))
    .replace(/(with args beginning with:).*/g, '$1 …')
}

/** Whether a word has a password or a URL's query. It may come from an end user, so this must take linear time. */
function mayContainSecret(word: string): boolean {
  const urlIndex = word.indexOf('://')
  const queryIndex = urlIndex < 0 ? -1 : word.indexOf('?', urlIndex)
  const hasLogin = /:\/\/[^/:]*:/.test(word.slice(0, word.lastIndexOf('@') + 1))
  return hasLogin || /password=/i.test(word) || (queryIndex >= 0 && word.includes('=', queryIndex))
}
