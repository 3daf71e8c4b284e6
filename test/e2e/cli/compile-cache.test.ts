/** The folder of the compile cache, whose content is executed. */
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { privateCacheFolder } from '../../../cli/src/compile-cache.js'

let home: string
let cache: string
let folder: string
beforeEach(() => {
  home = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-cache-')))
  cache = join(home, '.cache')
  folder = join(cache, 'holdfast-cli')
  mkdirSync(cache, { mode: 0o755 })
  vi.stubEnv('HOME', home)
})
afterEach(() => {
  vi.unstubAllEnvs()
  vi.restoreAllMocks()
  rmSync(home, { recursive: true })
})

test('is created for this user alone, and reused', () => {
  expect([privateCacheFolder(), privateCacheFolder()]).toEqual([folder, folder])
  expect(statSync(folder).mode & 0o777).toBe(0o700)
})

test('follows XDG_CACHE_HOME only if that is absolute', () => {
  expect(privateCacheFolder(home)).toBe(join(home, 'holdfast-cli'))
  expect(privateCacheFolder('.')).toBe(folder)
})

test('is not created without a cache folder', () => {
  rmSync(cache, { recursive: true })
  expect(privateCacheFolder()).toBeUndefined()
  expect(readdirSync(home)).toEqual([])
})

test('is not created below a folder that others can write', () => {
  chmodSync(home, 0o770)
  expect(privateCacheFolder()).toBeUndefined()
  expect(readdirSync(cache)).toEqual([])
})

test('is refused if it is open to others', () => {
  mkdirSync(folder)
  chmodSync(folder, 0o777)
  expect(privateCacheFolder()).toBeUndefined()
})

test('is refused if it is a link', () => {
  symlinkSync(home, folder)
  expect(privateCacheFolder()).toBeUndefined()
})

test('is refused if it belongs to another user', () => {
  expect(privateCacheFolder()).toBe(folder)
  // Only root could change the owner.
  vi.spyOn(process, 'geteuid').mockReturnValue(statSync(folder).uid + 1)
  expect(privateCacheFolder()).toBeUndefined()
})
