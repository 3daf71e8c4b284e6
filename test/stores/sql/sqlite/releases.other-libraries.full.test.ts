/** Up to 0.2.0, Holdfast wrote its files with libsql or better-sqlite3 if Node had no node:sqlite. */
import { existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ensureRelease } from '../../../../tools/test/release.mjs'
import { requireLinux } from '../../../support/requirements.ts'
import { TS_LOADER } from '../../../support/ts-loader.ts'
import { connect, lockFileForTest } from './lock-file.ts'
import { kill, startProgram } from './programs.ts'

const WRITER = `
  const [entry, url, resolveFrom] = process.argv.slice(1)
  const holdfast = await (await import(entry)).connect(url, { resolveFrom, lockWatchdogTimeout: 600_000 })
  await holdfast.semaphore('seats').trySet(5)
  await holdfast.once('job', { at: Date.UTC(2020, 0) }, () => undefined)
  await holdfast.lock('fixed').acquire({ leaseTime: 600_000 })
  await holdfast.fencedLock('renewed').acquire()
  console.log('ready')
  process.stdin.resume()`

test.for(['libsql', 'better-sqlite3'])(
  'a file that 0.2.0 writes with %s is shared, and opens whole after that process is killed',
  async (library) => {
    requireLinux()
    const { folder, path, url } = lockFileForTest()
    mkdirSync(join(folder, 'node_modules'))
    const main = createRequire(import.meta.url).resolve(library)
    const installed = main.slice(0, main.lastIndexOf(`/${library}/`) + library.length + 1)
    symlinkSync(installed, join(folder, 'node_modules', library))
    const writer = await startProgram([
      ...['--no-experimental-sqlite', '--import', TS_LOADER, '--input-type=module', '--eval', WRITER],
      ...[join(ensureRelease('9176064e'), 'src/index.ts'), url, join(folder, 'main.js')],
    ])
    expect(readFileSync(`/proc/${writer.pid}/maps`, 'utf8')).toMatch(new RegExp(`${library}.*\\.node`))

    const beside = await connect(url)
    expect(await beside.fencedLock('renewed').tryAcquire()).toBeNull()
    const token = await beside.fencedLock('renewed').token()
    await beside.close()
    await kill(writer)
    expect(existsSync(`${path}-wal`)).toBe(true)

    const holdfast = await connect(url)
    expect(await holdfast.semaphore('seats').available()).toBe(5)
    expect(await holdfast.jobs()).toMatchObject([{ tick: Date.UTC(2020, 0), outcome: 'succeeded' }])
    expect(await holdfast.lock('fixed').tryAcquire()).toBeNull()
    expect((await holdfast.fencedLock('renewed').tryAcquire())?.token).toBeGreaterThan(token)
  },
)
