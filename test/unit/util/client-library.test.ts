import { createRequire } from 'node:module'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { isPackageMissing, undefinedIfStub } from '../../../src/util/client-library.ts'

it('a missing client package is recognised even if the error comes from another realm, as under Jest', () => {
  expect(isPackageMissing(runInNewContext("Object.assign(new Error(), { code: 'MODULE_NOT_FOUND' })"))).toBe(
    true,
  )
})

it('a client library with an unresolved dependency is not mistaken for a missing client library', () => {
  expect(isPackageMissing(new Error('Could not resolve "pg" imported by "holdfast".'))).toBe(true)
  expect(isPackageMissing(new Error('Could not resolve "pg-native" imported by "pg".'))).toBe(false)
})

it("isPackageMissing() recognises the ncc bundler's stub for a missing package, but not other require() errors", () => {
  const missingAfter = (code: string) => {
    try {
      return runInNewContext(code) as unknown
    } catch (error) {
      return isPackageMissing(error)
    }
  }
  expect(missingAfter('eval("require")("ioredis")')).toBe(true)
  expect(missingAfter('require("node:events")')).toBe(false)
})

it('a client package counts as missing when Vite 7 has replaced it with an empty module', () => {
  expect(undefinedIfStub({ default: {} })).toBeUndefined()
})

it.for(['pg', 'mysql2', 'postgres'])('the real %s package is accepted as a client library', (name) => {
  const library: unknown = createRequire(import.meta.url)(name)
  expect(undefinedIfStub(library)).toBe(library)
})
