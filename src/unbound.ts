import { isAsyncFunction } from 'node:util/types'

/** A class whose methods are wrapped. */
interface Made {
  readonly name: string
  readonly prototype: object
  [Symbol.hasInstance](value: unknown): boolean
}

/**
 * Wraps methods so that an unbound call, as after `const { acquire } = lock`, explains the fix: the native
 * error only mentions private members. `which` selects the methods.
 * @defaultValue all methods of the class itself
 */
export function explainUnbound(
  made: Made,
  what: string,
  which: readonly string[] | { readonly except: string } = { except: 'constructor' },
): void {
  const { prototype } = made
  const names = 'except' in which ? Object.getOwnPropertyNames(prototype) : which
  for (const name of names) {
    if ('except' in which && name === which.except) continue
    const descriptor = Object.getOwnPropertyDescriptor(prototype, name)
    const method: unknown = descriptor?.value
    if (name === 'constructor' || typeof method !== 'function') continue
    const explained = function (this: unknown, ...given: readonly unknown[]): unknown {
      if (this instanceof made) return Reflect.apply(method, this, given) as unknown
      // Async methods reject rather than throw.
      if (isAsyncFunction(method)) return Promise.reject(lostObject(what, name))
      throw lostObject(what, name)
    }
    Object.defineProperty(explained, 'name', { value: name })
    Object.defineProperty(prototype, name, { ...descriptor, value: explained })
  }
}

/** The error for a method that was called without its object. */
export function lostObject(what: string, name: string): TypeError {
  return new TypeError(
    `${name}() was called without its ${what}: call ${what}.${name}(), and pass on (…) => ${what}.${name}(…) instead of ${what}.${name}`,
  )
}
