/** Tests the permissions of the compile cache folder, which matter because Node executes its contents. */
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

test('the compile cache folder is created with mode 0700 and then reused', () => {
  expect([privateCacheFolder(), privateCacheFolder()]).toEqual([folder, folder])
  expect(statSync(folder).mode & 0o777).toBe(0o700)
})

test('the compile cache uses XDG_CACHE_HOME only if it is an absolute path', () => {
  expect(privateCacheFolder(home)).toBe(join(home, 'holdfast-cli'))
  expect(privateCacheFolder('.')).toBe(folder)
})

test('the compile cache is disabled if ~/.cache does not exist', () => {
  rmSync(cache, { recursive: true })
  expect(privateCacheFolder()).toBeUndefined()
  expect(readdirSync(home)).toEqual([])
})

test('the compile cache is disabled if other users can write to an ancestor folder', () => {
  chmodSync(home, 0o770)
  expect(privateCacheFolder()).toBeUndefined()
  expect(readdirSync(cache)).toEqual([])
})

test('the compile cache is disabled if other users can access its folder', () => {
  mkdirSync(folder)
  chmodSync(folder, 0o777)
  expect(privateCacheFolder()).toBeUndefined()
})

test('the compile cache is disabled if its folder is a symbolic link', () => {
  symlinkSync(home, folder)
  expect(privateCacheFolder()).toBeUndefined()
})

test('the compile cache is disabled if its folder belongs to another user', () => {
  expect(privateCacheFolder()).toBe(folder)
  // Mock the user id, because only root could change the folder's owner.
  vi.spyOn(process, 'geteuid').mockReturnValue(statSync(folder).uid + 1)
  expect(privateCacheFolder()).toBeUndefined()
})
