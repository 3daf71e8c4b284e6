/** Keeps the password of a refused `HELLO` or `AUTH` out of Holdfast's errors. */
import { isError } from '../../../util/errors.ts'

const ECHOED_LOGIN = /(\b(?:HELLO|AUTH)['`], with args beginning with:).*/i
/** Bounds the search through wrapped errors, which may form a cycle. */
const MAX_DEPTH = 4

/** Cuts the arguments that a server echoes if it does not know `HELLO` or `AUTH`. */
export function withoutEchoedLogin(text: string): string {
  return text.replace(ECHOED_LOGIN, '$1 …')
}

/**
 * Returns a redacted copy of an error that has the arguments of a login, or wraps such an error. Any other value is
 * returned as it is. The original is not modified, because the client's other users receive it too.
 */
export function withoutLogin(error: unknown, depth = 0): unknown {
  if (typeof error === 'string') return withoutEchoedLogin(error)
  if (!isError(error) || depth > MAX_DEPTH) return error
  const changes: Record<string, unknown> = {}
  for (const [key, value] of Object.entries({ ...(error as object), cause: error.cause })) {
    const redacted = key === 'command' ? withoutLoginArguments(value) : withoutLogin(value, depth + 1)
    if (!Object.is(redacted, value)) changes[key] = redacted
  }
  const message = withoutEchoedLogin(error.message)
  if (message === error.message && Object.keys(changes).length === 0) return error
  const copy = Object.assign(new Error(message), error, changes, {
    message,
    stack: withoutEchoedLogin(error.stack ?? message),
  })
  return Object.setPrototypeOf(copy, Reflect.getPrototypeOf(error))
}

/** ioredis 5 attaches a refused command to its error, password included. */
function withoutLoginArguments(command: unknown): unknown {
  const name: unknown = Reflect.get(Object(command), 'name')
  return name === 'auth' || name === 'hello' ? { name, args: [] } : command
}
