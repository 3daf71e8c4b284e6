/** The nodes below a protected root are protected too. */
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { connect } from '../../../src/index.js'
import type { Acl } from '../../../src/stores/zookeeper/clients/acl.js'
import { NodeRequests } from '../../../src/stores/zookeeper/clients/requests.js'
import { startForSuite } from '../../contract/servers.js'
import { startZookeeper } from '../../support/zookeeper/server.js'
import { openTestSession } from '../../support/zookeeper/session.js'

const server = startForSuite(() => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } }))
const [READ, CREATE, ALL] = [1, 4, 31]
const PATIENT = { waitTime: 20_000 }
const EVERYBODY_READS = { permissions: READ, scheme: 'world', id: 'anyone' }

const urlOf = (user: string, root: string) =>
  server().url.replace('//', `//${user}:secret@`) + '/holdfast' + root
const grant = (user: string, permissions: number) => ({
  permissions,
  scheme: 'digest',
  id: `${user}:${createHash('sha1').update(`${user}:secret`).digest('base64')}`,
})

async function createRoot(root: string, acl: Acl): Promise<void> {
  await using session = await openTestSession(server().url)
  await session.send(new NodeRequests('/holdfast', acl).create(root, Buffer.alloc(0), 'persistent'))
}

/** Tries to delete the holder's node without a login. */
async function deleteAsStranger(lockPath: string): Promise<unknown> {
  await using stranger = await openTestSession(server().url)
  const [node] = (await stranger.children(lockPath)).names
  return await stranger.delete(`${lockPath}/${node}`).then(
    () => 'deleted',
    (error: unknown) => (error as { code: string }).code,
  )
}

test.each([
  ['an administrator', '/admin', '', [grant('shop', ALL)]],
  ['a user who may only read and create', '/limited', '', [grant('shop', READ | CREATE)]],
  ['a user who creates the root below it', '/parent', '/deep/locks', [grant('shop', ALL)]],
])('the lock of %s of a protected node is out of reach of a stranger', async (_, node, rest, acl) => {
  await createRoot(node, [...acl, EVERYBODY_READS])
  await using holdfast = await connect(urlOf('shop', node + rest))
  const lease = await holdfast.fencedLock('job').acquire(PATIENT)
  expect(await deleteAsStranger(`${node}${rest}/job`)).toBe('NoAuth')
  expect(await lease.release()).toBe('released')
})

test.each([
  ['can read their hashes', '/shared', ALL],
  ['cannot read their hashes', '/hidden', READ | CREATE],
])('two users of one root share a lock if they %s', async (_, root, permissions) => {
  await createRoot(root, [grant('shop', permissions), grant('billing', permissions)])
  await using shop = await connect(urlOf('shop', root))
  await using billing = await connect(urlOf('billing', root))
  const lease = await shop.fencedLock('job').acquire(PATIENT)
  expect(await billing.fencedLock('job').tryAcquire()).toBeNull()
  await lease.release()
  expect(await billing.fencedLock('job').using(PATIENT, ({ token }) => token)).toBeGreaterThan(lease.token)
})

test("acl: 'open' opens the nodes below a protected root", async () => {
  await createRoot('/opened', [grant('shop', ALL)])
  await using holdfast = await connect(urlOf('shop', '/opened'), { zookeeper: { acl: 'open' } })
  await holdfast.lock('job').acquire(PATIENT)
  expect(await deleteAsStranger('/opened/job')).toBe('deleted')
})
