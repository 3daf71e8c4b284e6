import { spawnSync } from 'node:child_process'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ensureRedisServer, findRedisServer } from '../../tools/servers/redis-server.mjs'

let folder: string

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-tool-'))
})
afterEach(() => {
  rmSync(folder, { recursive: true, force: true })
})

/** Writes an empty executable named redis-server into a new folder and returns its path. */
function writeProgram(...path: string[]): string {
  const home = join(folder, ...path)
  mkdirSync(home, { recursive: true })
  writeFileSync(join(home, 'redis-server'), '#!/bin/sh\n', { mode: 0o755 })
  return join(home, 'redis-server')
}

describe('the redis-server lookup', () => {
  it('prefers HOLDFAST_REDIS_SERVER to PATH', () => {
    const named = writeProgram('named')
    writeProgram('path')
    expect(findRedisServer({ HOLDFAST_REDIS_SERVER: named, PATH: join(folder, 'path') })).toBe(named)
  })

  it('prefers the first redis-server on PATH over a cached download', () => {
    const first = writeProgram('first')
    writeProgram('second')
    writeProgram('cache', `redis-server-${process.arch}`)
    const path = [join(folder, 'none'), join(folder, 'first'), join(folder, 'second')].join(':')
    expect(findRedisServer({ PATH: path, HOLDFAST_CACHE: join(folder, 'cache') })).toBe(first)
  })

  it('skips a server older than 7.0', async () => {
    const [old, recent] = [writeProgram('old'), writeProgram('recent')]
    appendFileSync(old, 'echo Redis server v=6.0.16 sha=0\n')
    appendFileSync(recent, 'echo Redis server v=7.0.15 sha=0\n')
    expect(await ensureRedisServer({ PATH: [old, recent].map(dirname).join(':') })).toBe(recent)
  })

  it('fails instead of downloading if HOLDFAST_REDIS_SERVER names a missing file', async () => {
    const named = join(folder, 'missing')
    await expect(ensureRedisServer({ HOLDFAST_REDIS_SERVER: named })).rejects.toThrow(
      `HOLDFAST_REDIS_SERVER=${named} is not an executable file`,
    )
  })

  it('prints one error line and exits with 1 if no server is available', () => {
    const tool = fileURLToPath(new URL('../../tools/servers/redis-server.mjs', import.meta.url))
    const env = { PATH: '', HOLDFAST_REDIS_SERVER: '/nowhere/redis-server' }
    const { status, stdout, stderr } = spawnSync(process.execPath, [tool], { env, encoding: 'utf8' })
    expect({ status, stdout, lines: stderr.trimEnd().split('\n').length }).toEqual({
      status: 1,
      stdout: '',
      lines: 1,
    })
  })
})
