/** The ZooKeeper client: silent or lost connections, and expired sessions. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { ClientSession } from '../../../../src/stores/zookeeper/clients/client-session.ts'
import { eventually } from '../../../support/eventually.ts'
import { startZookeeper } from '../../../support/zookeeper/server.ts'
import { openTestSession } from '../../../support/zookeeper/session.ts'
import { openFixture, makeUnreachable, type ZookeeperFixture } from './fixture.ts'

const data = Buffer.from('data')

let fixture: ZookeeperFixture
beforeAll(async () => {
  fixture = await openFixture()
})
afterAll(() => fixture[Symbol.asyncDispose]())

/** Records the state changes of a session. */
function recordEvents(session: ClientSession): string[] {
  const events: string[] = []
  session.listen({
    onDown: () => events.push('down'),
    onUp: () => events.push('up'),
    onEnded: ({ code }) => events.push(code),
  })
  return events
}

test('fault 125: a session reconnects when its connection is open but silent', async () => {
  const { cable, url } = await fixture.cable()
  await using session = await openTestSession(url, { timeoutMs: 3_000 })
  const events = recordEvents(session)
  cable.mute()
  await expect(session.getData('/')).rejects.toThrow(/no answer for \d+ ms/)
  await session.whenUp(10_000)
  expect(events).toEqual(['down', 'up'])
})

test('fault 128: a session distinguishes a lost connection from its expiry on the server', async () => {
  const { cable, url } = await fixture.cable()
  await using session = await openTestSession(url, { timeoutMs: 1_000 })
  const events = recordEvents(session)
  await session.create('/over', data, 'ephemeral')
  await session.getData('/over', (event) => events.push(event))
  const gone = new Promise((resolve) => void fixture.other.getData('/over', resolve))
  await makeUnreachable(cable)
  expect(await gone).toBe('deleted')
  expect(events).toEqual(['down'])
  expect(session.state).toBe('down')
  await expect(session.getData('/')).rejects.toMatchObject({ code: 'ConnectionLoss' })
  await expect(session.whenUp(10)).rejects.toThrow(/within 10 ms: the server dropped the connection/)
  cable.retarget(fixture.server.port)
  await expect(session.whenUp(10_000)).rejects.toMatchObject({ code: 'SessionExpired' })
  expect(events).toEqual(['down', 'ended', 'SessionExpired'])
})

test('fault 129: a session ends, and is not silently replaced, when the server restarts without its data', async () => {
  await using fresh = await startZookeeper()
  await using session = await openTestSession(fresh.url, { timeoutMs: 1_000 })
  const events = recordEvents(session)
  await session.create('/node', data, 'ephemeral')
  await fresh.kill()
  rmSync(join(fresh.dir, 'data'), { recursive: true })
  await fresh.start()
  await eventually(() => session.state === 'ended', 'the session is over')
  expect(events).toEqual(['down', 'SessionExpired'])
})

test('fault 130: a session stays alive while it only receives watch events', async () => {
  await using session = await openTestSession(fixture.server.url, { timeoutMs: 1_000 })
  const { other } = fixture
  const events = recordEvents(session)
  await session.create('/quiet', data, 'ephemeral')
  const paths = Array.from({ length: 60 }, (_, i) => `/busy-${String(i)}`)
  for (const path of paths) {
    await other.create(path, data, 'ephemeral')
    await session.getData(path, () => events.push(path))
  }
  for (const path of paths) {
    await other.delete(path)
    await sleep(30)
  }
  await session.sync('/')
  expect(events).toEqual(paths)
  expect((await other.getData('/quiet')).stat.ephemeralOwner).toBe(session.id)
})

test('fault 154: watches are restored after a reconnect, and fire for changes made in between', async () => {
  const { cable, url } = await fixture.cable()
  await using session = await openTestSession(url)
  const { other } = fixture
  const events = recordEvents(session)
  const { id } = session
  await session.create('/own', data, 'ephemeral')
  for (const path of ['/gone', '/stays']) {
    await other.create(path, data, 'ephemeral')
    await session.getData(path, (event) => events.push(`${path} ${event}`))
  }
  const up = session.whenUp(1)
  cable.cutClients()
  await other.delete('/gone')
  await up
  await eventually(() => events.includes('up') && events.includes('/gone deleted'), 'the session resumes')
  expect(events.slice(0, 2)).toEqual(['down', 'up'])
  await other.delete('/stays')
  await session.sync('/')
  expect(events).toEqual(['down', 'up', '/gone deleted', '/stays deleted'])
  expect(session.id).toBe(id)
  expect((await session.getData('/own')).stat.ephemeralOwner).toBe(id)
})
