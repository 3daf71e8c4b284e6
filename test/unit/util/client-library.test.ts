import { createRequire } from 'node:module'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { isMissing, undefinedIfStub } from '../../../src/util/client-library.js'

it('recognises a missing package by an error from another realm, as under Jest', () => {
  expect(isMissing(runInNewContext("Object.assign(new Error(), { code: 'MODULE_NOT_FOUND' })"))).toBe(true)
})

it("does not take a client's own unresolved dependency for a missing client", () => {
  expect(isMissing(new Error('Could not resolve "pg" imported by "holdfast".'))).toBe(true)
  expect(isMissing(new Error('Could not resolve "pg-native" imported by "pg".'))).toBe(false)
})

it("recognises ncc's substitute for a missing package in an ESM bundle, but not a client's own require", () => {
  const missingAfter = (code: string) => {
    try {
      return runInNewContext(code) as unknown
    } catch (error) {
      return isMissing(error)
    }
  }
  expect(missingAfter('eval("require")("ioredis")')).toBe(true)
  expect(missingAfter('require("node:events")')).toBe(false)
})

it('treats the empty module that Vite 7 substitutes as a missing package', () => {
  expect(undefinedIfStub({ default: {} })).toBeUndefined()
})

it.for(['ioredis', 'redis', 'pg', 'mysql2', 'postgres', 'mariadb'])(
  'accepts the real %s package as a client library',
  (name) => {
    const library: unknown = createRequire(import.meta.url)(name)
    expect(undefinedIfStub(library)).toBe(library)
  },
)
