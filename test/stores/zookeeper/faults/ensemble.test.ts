/** Three servers, of which one is cut off, silent or killed. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Session } from '../../../../src/stores/zookeeper/clients/session.js'
import { Holdfast } from '../../../../src/index.js'
import { ZOOKEEPER_VERSIONS } from '../../../../tools/servers/zookeeper.mjs'
import { layCable } from '../../../support/databases/cable.js'
import type { DatabaseServer } from '../../../support/databases/server.js'
import { startEnsemble, type Ensemble } from '../../../support/zookeeper/ensemble.js'
import { ask } from '../../../support/zookeeper/server.js'
import { openAt } from '../../../support/zookeeper/session.js'
import { SHORT } from './fixture.js'

const data = Buffer.from('data')
const QUICK = { properties: { 'zookeeper.forceSync': 'no' } }

async function followersOf(ensemble: Ensemble): Promise<DatabaseServer[]> {
  const leader = await ensemble.leader()
  return ensemble.servers.filter((server) => server !== leader)
}

/** The one that a session is connected to. */
async function serverOf(session: Session, servers: readonly DatabaseServer[]): Promise<DatabaseServer> {
  for (const server of servers)
    if ((await ask(server.port, 'cons')).includes(`sid=0x${session.id.toString(16)}`)) return server
  throw new Error('no server has it')
}

/** The holder is at a server that is lost, and the next one at another. */
async function handOver(
  lost: DatabaseServer,
  other: DatabaseServer,
  lose: () => Promise<void> | void,
): Promise<void> {
  await using holder = await Holdfast.connect(lost.url, SHORT)
  await using next = await Holdfast.connect(other.url, SHORT)
  const lease = await holder.lock('majority').acquire()
  let heldWhenLost: boolean | undefined
  lease.signal.addEventListener('abort', () => (heldWhenLost = false))
  const waiting = next.lock('majority').acquire()
  await expect.poll(() => next.stats().waiting).toBe(1)
  await lose()
  const second = await waiting
  expect([heldWhenLost, lease.held, second.held]).toEqual([false, false, true])
  await second.release()
}

test('fault 125: a session goes on at another server when its own is silent', async () => {
  await using ensemble = await startEnsemble()
  const followers = await followersOf(ensemble)
  const hosts = followers.map(({ port }) => `127.0.0.1:${String(port)}`).join(',')
  await using session = await openAt(`zookeeper://${hosts}`)
  const { stat } = await session.create('/node', data, 'ephemeral')
  const silent = await serverOf(session, followers)
  silent.pause()
  await expect(session.getData('/node')).rejects.toMatchObject({ code: 'ConnectionLoss' })
  await session.whenUp(10_000)
  const { validity: proof } = await session.multi([{ op: 'check', path: '/node' }])
  expect(proof.durationMs).toBeGreaterThan(0)
  const others = followers.filter((one) => one !== silent)
  expect(await serverOf(session, others)).not.toBe(silent)
  expect((await session.getData('/node')).stat.ephemeralOwner).toBe(stat.ephemeralOwner)
  silent.resume()
})

// When a leader hears of the sessions of other servers is written nowhere, and may change.
test.each(ZOOKEEPER_VERSIONS)(
  'fault 126: on %s, what is proven ends before the session, at a server that is cut off and answers pings',
  async (version) => {
    // The slowest leader that is allowed: a session of two ticks. The follower serves for ten seconds more.
    await using ensemble = await startEnsemble({ version, settings: { tickTime: 2_000 } })
    const [follower] = await followersOf(ensemble)
    if (follower === undefined) throw new Error('there is no follower')
    await using holder = await openAt(follower.url, { timeoutMs: 4_000 })
    await using waiter = await openAt((await ensemble.leader()).url)
    await holder.create('/held', data, 'ephemeral')
    const ended = new Promise<number>((resolve) => {
      void waiter.getData('/held', () => resolve(performance.now()))
    })
    for (let writes = 0; writes < 40; writes++) {
      await holder.multi([{ op: 'check', path: '/held' }])
      await sleep(50)
    }
    await ensemble.cutOff(follower)
    const { sentAtMs = 0, durationMs: lastsMs = 0 } = holder.validity ?? {}
    expect(lastsMs).toBeGreaterThan(0)
    expect(sentAtMs + lastsMs).toBeLessThan(await ended)
  },
)

test.each(ZOOKEEPER_VERSIONS)(
  'fault 126: on %s, a holder whose server is cut off from the leader gives up before the next one enters',
  async (version) => {
    await using ensemble = await startEnsemble({ ...QUICK, version })
    const [follower] = await followersOf(ensemble)
    if (follower === undefined) throw new Error('there is no follower')
    await handOver(follower, await ensemble.leader(), () => ensemble.cutOff(follower))
  },
)

test('fault 135: a holder at a leader that stands still and is replaced gives up before the next one enters', async () => {
  await using ensemble = await startEnsemble(QUICK)
  const [follower] = await followersOf(ensemble)
  if (follower === undefined) throw new Error('there is no follower')
  const leader = await ensemble.leader()
  await handOver(leader, follower, () => {
    leader.pause()
  })
})

test('fault 137: the place of a dead process ends, though another server leads meanwhile', async () => {
  await using ensemble = await startEnsemble(QUICK)
  const [follower] = await followersOf(ensemble)
  if (follower === undefined) throw new Error('there is no follower')
  using cable = await layCable(follower.port)
  await using dead = await openAt(`zookeeper://127.0.0.1:${String(cable.port)}`, { timeoutMs: 3_000 })
  await using next = await Holdfast.connect(follower.url, { commandTimeout: 10_000 })
  await next.lock('dead').using(() => undefined)
  await dead.create(`/dead/_c_${crypto.randomUUID()}-lock-`, data, 'ephemeral-sequential')
  const waiting = next.lock('dead').acquire()
  await expect.poll(() => next.stats().waiting).toBe(1)
  cable.sever()
  await (await ensemble.leader()).kill()
  expect(await (await waiting).release()).toBe('released')
})
