import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  ensureServer,
  findServer,
  SERVER_NAMES,
  versionOf,
  type ServerName,
} from '../../tools/servers/redis-versions.mjs'

const TOOL = fileURLToPath(new URL('../../tools/servers/redis-versions.mjs', import.meta.url))
let folder: string

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-tool-'))
})
afterEach(() => {
  rmSync(folder, { recursive: true, force: true })
})

/** Writes a fake server that prints its version into the cache, and returns its path. */
function writeProgram(name: ServerName, program: string, version: string): string {
  const home = join(folder, `${name}-${process.arch}`)
  mkdirSync(home, { recursive: true })
  writeFileSync(join(home, program), `#!/bin/sh\necho 'Server v=${version} sha=0'\n`, { mode: 0o755 })
  return join(home, program)
}

describe('the lookup of specific Redis and Valkey versions', () => {
  it('searches only the cache, with one folder per version', async () => {
    const env = { HOLDFAST_CACHE: folder, PATH: process.env['PATH'] }
    const valkey = writeProgram('valkey-8.1', 'valkey-server', '8.1.1')
    expect(SERVER_NAMES.map((name) => findServer(name, env)).filter((path) => path !== undefined)).toEqual([
      valkey,
    ])
    expect(await ensureServer('valkey-8.1', env)).toBe(valkey)
    expect(versionOf(valkey)).toBe('8.1.1')
  })

  it('rejects an unknown name and lists the valid ones', () => {
    expect(() => findServer('redis-1' as ServerName)).toThrow(
      /^unknown server redis-1; choose from redis-7\.0, /,
    )
  })

  it('reports a failed download as MISSING and leaves no files behind', () => {
    // Nothing listens on the mirror's port, so the download fails.
    const env = {
      ...process.env,
      HOLDFAST_CACHE: folder,
      HOLDFAST_DEBIAN_MIRROR: 'http://127.0.0.1:9/debian',
    }
    writeProgram('redis-8.0', 'redis-server', '8.0.2')
    const run = spawnSync(process.execPath, [TOOL, 'redis-8.0', 'valkey-9'], { env, encoding: 'utf8' })
    expect(run.stdout).toMatch(
      /^redis-8\.0 +8\.0\.2 +\/.*redis-server\nvalkey-9 +MISSING no valkey-9 found, /,
    )
    expect(run.stderr).toContain('could not be downloaded: valkey-9')
    expect(run.status).toBe(1)
    expect(readdirSync(folder)).toEqual([`redis-8.0-${process.arch}`])
  })
})
