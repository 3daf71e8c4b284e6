/**
 * Disables each `AsyncLocalStorage` after the test file that used it, because files share a process. Before Node 24,
 * every enabled one adds to the cost of every promise, and a `Holdfast` that a test does not close leaves one enabled.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { afterAll } from 'vitest'

const storages = new Set<AsyncLocalStorage<unknown>>()
const { prototype } = AsyncLocalStorage
const originals = Object.getOwnPropertyDescriptors(prototype)

for (const method of ['run', 'enterWith'] as const) {
  const original = originals[method].value as (...args: unknown[]) => unknown
  Reflect.set(prototype, method, function (this: AsyncLocalStorage<unknown>, ...args: unknown[]) {
    storages.add(this)
    return original.apply(this, args)
  })
}

afterAll(() => {
  Object.defineProperties(prototype, originals)
  for (const storage of storages) storage.disable()
})
