/** The nodes below a protected root are protected too. */
import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { connect } from '../../../src/index.ts'
import type { Acl } from '../../../src/stores/zookeeper/clients/acl.ts'
import { NodeRequests } from '../../../src/stores/zookeeper/clients/requests.ts'
import { startForSuite } from '../../contract/servers.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'
import { openTestSession } from '../../support/zookeeper/session.ts'

const server = startForSuite(() => startZookeeper({ properties: { 'zookeeper.forceSync': 'no' } }))
const [READ, WRITE, CREATE, DELETE, ADMIN, ALL] = [1, 2, 4, 8, 16, 31]
const ALL_BUT_ADMIN = ALL - ADMIN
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
  ['can read their hashes', '/shared', [grant('shop', ALL), grant('billing', ALL)]],
  [
    'cannot read their hashes, but everybody may create nodes',
    '/public',
    [
      grant('shop', ALL_BUT_ADMIN),
      grant('billing', ALL_BUT_ADMIN),
      { ...EVERYBODY_READS, permissions: READ | CREATE },
    ],
  ],
])('two users of one root share a lock if they %s', async (_, root, acl) => {
  await createRoot(root, acl)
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

test('a hidden login that may only read can list the locks, and a stranger cannot free them', async () => {
  await createRoot('/monitored', [grant('shop', ALL_BUT_ADMIN), grant('monitor', READ)])
  await using shop = await connect(urlOf('shop', '/monitored'))
  await shop.lock('job').acquire(PATIENT)
  expect(await deleteAsStranger('/monitored/job')).toBe('NoAuth')
  await using monitor = await connect(urlOf('monitor', '/monitored'))
  expect(await Array.fromAsync(monitor.locks())).toMatchObject([{ name: 'job' }])
  await shop.close({ drain: 0 })
})

test.each([WRITE, CREATE, DELETE, ADMIN])(
  'no node is created beside a hidden login with the permission %i',
  async (permission) => {
    const root = `/hidden-${permission}`
    await createRoot(root, [grant('shop', ALL_BUT_ADMIN), grant('ops', READ | permission), EVERYBODY_READS])
    await using holdfast = await connect(urlOf('shop', root))
    const refusal = /ADMIN.*zookeeper\.acl/
    await expect(holdfast.lock('job').acquire(PATIENT)).rejects.toThrow(refusal)
    await expect(holdfast.permitSemaphore('pool').trySet(1)).rejects.toThrow(refusal)
    await expect(connect(urlOf('shop', `${root}/below`))).rejects.toThrow(refusal)
    expect(JSON.stringify((await holdfast.doctor()).findings)).toMatch(refusal)
    await using stranger = await openTestSession(server().url)
    expect((await stranger.children(root)).names).toEqual([])

    await using creator = await connect(urlOf('shop', root), { zookeeper: { acl: 'creator' } })
    expect(await creator.lock('job').using(PATIENT, () => 'ran')).toBe('ran')
  },
)

test('a hidden login further up does not stop a user who administers the parent of its root', async () => {
  await createRoot('/top', [grant('ops', ALL), grant('shop', READ | CREATE)])
  await using ops = await openTestSession(server().url.replace('//', '//ops:secret@'))
  await ops.send(
    new NodeRequests('/holdfast', [grant('shop', ALL), EVERYBODY_READS]).create(
      '/top/shop',
      Buffer.alloc(0),
      'persistent',
    ),
  )
  await using holdfast = await connect(urlOf('shop', '/top/shop/locks'))
  await using _ = await holdfast.lock('job').acquire(PATIENT)
  expect(await deleteAsStranger('/top/shop/locks/job')).toBe('NoAuth')
})

test('no root is created below a node whose ACL cannot be read', async () => {
  await createRoot('/unreadable', [grant('shop', CREATE)])
  await expect(connect(urlOf('shop', '/unreadable/locks'))).rejects.toThrow(
    'read the ACL of /holdfast/unreadable',
  )
})

test('a root that the first lock creates protects that lock', async () => {
  await createRoot('/lazy', [grant('shop', ALL), EVERYBODY_READS])
  await using holdfast = await connect(urlOf('shop', '/lazy/locks'), { zookeeper: { createRoot: false } })
  await using _ = await holdfast.lock('job').acquire(PATIENT)
  expect(await deleteAsStranger('/lazy/locks/job')).toBe('NoAuth')
})

test('a root that somebody else creates after connect() protects the nodes below it', async () => {
  await using holdfast = await connect(urlOf('shop', '/late'), {
    identity: false,
    zookeeper: { createRoot: false },
  })
  await createRoot('/late', [grant('shop', ALL), EVERYBODY_READS])
  await using other = await connect(urlOf('shop', '/late'))
  await other.permitSemaphore('pool').trySet(1)
  await holdfast.permitSemaphore('pool').add(1)
  await using stranger = await openTestSession(server().url)
  await expect(stranger.setData('/late/pool/permits', Buffer.alloc(0))).rejects.toMatchObject({
    code: 'NoAuth',
  })
})
