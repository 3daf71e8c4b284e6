import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ZOOKEEPER_VERSIONS } from '../../../tools/servers/zookeeper.mjs'
import type { MultiOp, WatchEvent } from '../../../src/stores/zookeeper/clients/session.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { openTestSession } from '../../support/zookeeper/session.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'
import { TS_LOADER } from '../../support/ts-loader.ts'

const data = Buffer.from('data')

describe.each(ZOOKEEPER_VERSIONS)('on ZooKeeper %s', (version) => {
  let server: DatabaseServer
  beforeAll(async () => {
    server = await startZookeeper({ version })
  })
  afterAll(() => server.stop())

  let rootCount = 0
  /** Returns a URL with a root path that no other test uses. */
  function uniqueUrl(): string {
    return `${server.url}/tests/${++rootCount}`
  }

  describe('a session', () => {
    it("creates, reads, updates and deletes nodes below the URL's path", async () => {
      await using session = await openTestSession(uniqueUrl())
      const created = await session.create('/node', data, 'ephemeral')
      expect(created).toMatchObject({ path: '/node', stat: { ephemeralOwner: session.id, version: 0 } })
      const [read, changed, list] = await Promise.all([
        session.getData('/node'),
        session.setData('/node', Buffer.from('more')),
        session.children('/'),
      ])
      expect(read.data).toEqual(data)
      expect(changed.stat.mzxid).toBeGreaterThan(created.stat.mzxid)
      expect(list).toMatchObject({ names: ['node'], stat: { numChildren: 1 } })
      await session.delete('/node', changed.stat.version)
      await expect(session.getData('/node')).rejects.toMatchObject({ code: 'NoNode', outcome: 'not-applied' })
    })

    it('executes pipelined requests in call order', async () => {
      await using session = await openTestSession(uniqueUrl())
      const nodes = await Promise.all(
        [1, 2, 3].map(async () => {
          const creating = session.create('/place-', data, 'ephemeral-sequential')
          const listing = session.children('/')
          return { path: (await creating).path, names: (await listing).names }
        }),
      )
      const [first, second, third] = ['place-0000000000', 'place-0000000001', 'place-0000000002']
      expect(nodes.map(({ path }) => path)).toEqual([`/${first}`, `/${second}`, `/${third}`])
      expect(nodes.map(({ names }) => [...names].sort())).toEqual([
        [first],
        [first, second],
        [first, second, third],
      ])
    })

    it('applies a multi request atomically, and reports which operation failed', async () => {
      await using session = await openTestSession(uniqueUrl())
      const steps: MultiOp[] = [
        { op: 'create', path: '/a', data, mode: 'container' },
        { op: 'create', path: '/a/b-', data, mode: 'persistent-sequential' },
        { op: 'setData', path: '/a', data: Buffer.from('more'), version: 0 },
        { op: 'check', path: '/a', version: 1 },
      ]
      await expect(session.multi([...steps, { op: 'delete', path: '/missing' }])).rejects.toMatchObject({
        code: 'NoNode',
        opIndex: 4,
        message: expect.stringMatching(/delete \/tests\/\d+\/missing/) as string,
      })
      expect((await session.children('/')).names).toEqual([])
      const { results } = await session.multi(steps)
      expect(results).toMatchObject([
        { path: '/a' },
        { path: '/a/b-0000000000' },
        { stat: { version: 1 } },
        {},
      ])
    })

    it('is confirmed as alive by a write or a `check` operation, but not by a read', async () => {
      await using session = await openTestSession(uniqueUrl())
      expect(session.validity).toBeUndefined()
      const { stat, validity: firstValidity } = await session.create('/node', data, 'ephemeral')
      expect(session.validity).toBe(firstValidity)
      await session.getData('/node')
      await session.sync('/node')
      await expect(session.delete('/missing')).rejects.toMatchObject({ code: 'NoNode' })
      expect(session.validity).toBe(firstValidity)
      const later = await session.multi([{ op: 'check', path: '/node' }])
      expect(session.validity).toBe(later.validity)
      expect(later.validity.sentAtMs).toBeGreaterThan(firstValidity.sentAtMs)
      expect(later.validity.durationMs).toBeCloseTo((session.timeoutMs * 2) / 3)
      expect((await session.multi([])).validity.durationMs).toBe(0)
      // The check was committed as a transaction, so it used up a zxid.
      expect((await session.setData('/node', data)).stat.mzxid).toBeGreaterThan(stat.czxid + 1)
    })

    it('uses the timeout that the server negotiates', async () => {
      await using session = await openTestSession(uniqueUrl(), { timeoutMs: Number.MAX_SAFE_INTEGER })
      expect(session.timeoutMs).toBe(60_000)
    })

    it('deletes its ephemeral nodes on close, and notifies listeners and watchers', async () => {
      const url = uniqueUrl()
      const session = await openTestSession(url)
      const events: string[] = []
      session.listen({ onEnded: ({ code }) => events.push(code) })
      await session.create('/node', data, 'ephemeral')
      await session.getData('/node', (event) => events.push(event))
      void session.getData('/node', (event) => events.push(`late ${event}`))
      const last = session.create('/other', data, 'persistent')
      await Promise.all([session.close(), session.close()])
      expect((await last).path).toBe('/other')
      expect(events).toEqual(['ended', 'Closed', 'late ended'])
      expect(session.state).toBe('ended')
      await expect(session.getData('/other')).rejects.toMatchObject({
        code: 'Closed',
        outcome: 'not-applied',
      })
      await expect(session.whenUp(1_000)).rejects.toMatchObject({ code: 'Closed' })
      await using next = await openTestSession(url)
      expect((await next.children('/')).names).toEqual(['other'])
    })

    it('fails to open with SASL if the server does not offer it', async () => {
      const opening = openTestSession(server.url.replace('//', '//user:hidden@'), { login: 'sasl' })
      await expect(opening).rejects.toMatchObject({ code: 'AuthFailed' })
      await expect(opening).rejects.toThrow(/does not offer SASL/)
    })

    it('fails to open if `login` is set but the URL has no credentials', async () => {
      await expect(openTestSession(server.url, { login: 'digest' })).rejects.toThrow(
        new TypeError("zookeeper.login 'digest' needs a user and a password in the address"),
      )
    })

    it('keeps the process alive while opening or closing, but not while idle', async () => {
      const program = fileURLToPath(new URL('open-session.program.ts', import.meta.url))
      const child = spawn(process.execPath, ['--import', TS_LOADER, program, uniqueUrl()], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      const exit = once(child, 'exit') as Promise<[number]>
      const [output, [code]] = await Promise.all([text(child.stdout), exit])
      expect({ output, code }).toEqual({ output: 'up\nclosed\nleft open\n', code: 0 })
    })
  })

  describe('a watcher', () => {
    it('fires once when a node is changed or deleted, or its children change', async () => {
      const url = uniqueUrl()
      await using session = await openTestSession(url)
      await using other = await openTestSession(url)
      const events: string[] = []
      const record = (what: string) => (event: WatchEvent) => void events.push(`${what} ${event}`)
      await other.create('/a', data, 'persistent')
      await session.getData('/a', record('data'))
      await session.children('/a', record('list'))
      await other.create('/a/b', data, 'persistent')
      await other.delete('/a/b')
      await other.setData('/a', data)
      await session.getData('/a', record('data'))
      await session.children('/a', record('list'))
      await other.delete('/a')
      await session.sync('/a')
      expect(events).toEqual(['list children', 'data changed', 'data deleted', 'list deleted'])
    })

    it('does not fire if its request failed or after unwatch()', async () => {
      await using session = await openTestSession(uniqueUrl())
      const events: WatchEvent[] = []
      const record = (event: WatchEvent): void => void events.push(event)
      await expect(session.getData('/a', record)).rejects.toMatchObject({ code: 'NoNode' })
      await session.create('/a', data, 'ephemeral')
      await session.getData('/a', record)
      session.unwatch('/a', record)
      await session.delete('/a')
      await session.sync('/a')
      expect(events).toEqual([])
    })
  })
})
