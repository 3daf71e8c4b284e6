import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Holdfast, type HoldfastOptions } from '../../src/index.js'
import { findZookeeper } from '../../tools/zookeeper.mjs'
import { found, said } from '../sql/doctor.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { startEnsemble } from '../support/zookeeper/ensemble.js'
import { ask, javaOf, modeOf, startZookeeper } from '../support/zookeeper/server.js'
import { openAt } from '../support/zookeeper/session.js'

const ALONE = ['ensemble-path (note)', 'no-replica (note)']

let server: DatabaseServer
beforeAll(async () => {
  server = await startZookeeper()
})
afterAll(() => server.stop())

async function connect(url: string, options?: HoldfastOptions): Promise<Holdfast> {
  const holdfast = await Holdfast.connect(url, { commandTimeout: 5_000, ...options })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

/** Runs a command of ZooKeeper's own client, as an operator does. */
async function zkCli(...words: string[]): Promise<void> {
  const files = join(findZookeeper() ?? '', '*')
  const main = ['-cp', files, 'org.apache.zookeeper.ZooKeeperMain', '-server', `127.0.0.1:${server.port}`]
  await promisify(execFile)(javaOf(process.env), [...main, ...words])
}

test('a server in good order has nothing but notes, and nothing is left there', async () => {
  const holdfast = await connect(`${server.url}/good`)
  await holdfast.lock('a/b').acquire()
  await holdfast.permitSemaphore('permits', { permits: 2 }).acquire()
  await holdfast.countDownLatch('latch').trySetCount(1)
  await using view = await openAt(`${server.url}/good`)
  const before = (await view.children('/')).names
  const report = await holdfast.doctor()
  expect(found(report)).toEqual(ALONE)
  expect(report.ok).toBe(true)
  expect(report.places).toEqual([`127.0.0.1:${server.port}`])
  expect(said(report, 'ensemble-path')).toMatch(
    /^ZooKeeper 3\.8\.\d+, no login, sessions of 30 s: the locks are below \/good\./,
  )
  expect(new Set((await view.children('/')).names)).toEqual(new Set(before))
})

test('a session that the server has cut is found, and what that costs', async () => {
  const report = await (await connect(server.url, { lockWatchdogTimeout: 90_000 })).doctor()
  expect(found(report)).toEqual([...ALONE, 'session-cut (warning)'])
  expect(said(report, 'session-cut')).toMatch(/is 90000 ms, .* limit the session timeout to 60000 ms/)
})

test('a session that is too short for the ticks is an error', async () => {
  await using hasty = await startZookeeper({ settings: { tickTime: 3_000, minSessionTimeout: 1_000 } })
  const report = await (await connect(hasty.url, { lockWatchdogTimeout: 5_000 })).doctor()
  expect(found(report)).toEqual([...ALONE, 'session-short (error)'])
})

describe('the path of the locks', () => {
  test('that somebody has removed is found', async () => {
    const holdfast = await connect(`${server.url}/team/gone`)
    await using view = await openAt(`${server.url}/team`)
    await view.delete('/gone')
    const report = await holdfast.doctor()
    expect(found(report)).toEqual([...ALONE, 'path-missing (error)'])
    expect(said(report, 'path-missing')).toContain('/team/gone is not there')
  })

  test('where the user may not do all that locks need is found', async () => {
    const holdfast = await connect(`${server.url}/shut`)
    await zkCli('setAcl', '/shut', 'world:anyone:ra')
    const report = await holdfast.doctor()
    expect(found(report)).toEqual([...ALONE, 'path-rights (error)'])
    expect(said(report, 'path-rights')).toMatch(/lacks rights on \/shut: CREATE\./)
    await expect(holdfast.lock('any').acquire()).rejects.toThrow('NoAuth')
  })

  test('with locks that another user keeps to itself is found', async () => {
    const url = `${server.url}/mixed`
    const holdfast = await connect(url)
    const ann = await connect(url.replace('//', '//ann:secret@'), { zookeeper: { acl: 'creator' } })
    await ann.lock('hers').acquire()
    expect(found(await ann.doctor())).toEqual(ALONE)
    const report = await holdfast.doctor()
    expect(found(report)).toEqual([...ALONE, 'path-rights (error)'])
    expect(said(report, 'path-rights')).toContain(
      'belong to another user, who shares them with nobody: "hers".',
    )
  })

  test('that is shared with other programs is found, and their names are quoted', async () => {
    await using view = await openAt(`${server.url}/crowded`)
    for (const path of ['/brokers', '/brokers/ids', '/two "words"'])
      await view.create(path, Buffer.alloc(0), 'persistent')
    const report = await (await connect(`${server.url}/crowded`)).doctor()
    expect(found(report)).toEqual([...ALONE, 'path-foreign (warning)'])
    expect(said(report, 'path-foreign')).toMatch(
      /not locks: ("brokers", "two \\"words\\""|"two \\"words\\"", "brokers")\./,
    )
  })
})

test('of an ensemble it finds who is away, who has no majority, and who is not in the address', async () => {
  await using ensemble = await startEnsemble({ properties: { 'readonlymode.enabled': 'true' } })
  const [first, second, third] = ensemble.servers as [DatabaseServer, DatabaseServer, DatabaseServer]
  const holdfast = await connect(ensemble.url)
  expect(found(await holdfast.doctor())).toEqual(['ensemble-path (note)'])
  const partial = await (await connect(third.url)).doctor()
  expect(found(partial)).toEqual(['ensemble-partial (note)', 'ensemble-path (note)'])
  expect(said(partial, 'ensemble-partial')).toMatch(/has 3 servers that vote, and the address names 1\./)

  await first.kill()
  await expect
    .poll(async () => found(await holdfast.doctor()), { timeout: 20_000 })
    .toEqual(['ensemble-path (note)', 'unreachable (warning)'])
  await second.kill()
  await expect.poll(() => modeOf(third.port).catch(() => 'none'), { timeout: 20_000 }).toBe('none')
  const expectNoQuorum = async (): Promise<void> => {
    const { findings, ok } = await holdfast.doctor()
    expect(ok).toBe(false)
    expect(findings.map(({ code, severity, subject }) => [code, severity, subject]).sort()).toEqual([
      ['no-quorum', 'error', `127.0.0.1:${third.port}`],
      ...[first, second].map(({ port }) => ['unreachable', 'error', `127.0.0.1:${port}`]).sort(),
    ])
  }
  await expectNoQuorum()
  // After some seconds it answers those who only read.
  await expect.poll(() => ask(third.port, 'srvr'), { timeout: 20_000 }).toContain('Mode: read-only')
  await expectNoQuorum()
})
