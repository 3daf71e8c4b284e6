import { afterAll, beforeAll, expect, test } from 'vitest'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { startEnsemble } from '../../support/zookeeper/ensemble.ts'
import { fourLetterCommand, modeOf, startZookeeper } from '../../support/zookeeper/server.ts'

let server: DatabaseServer
beforeAll(async () => {
  server = await startZookeeper()
})
afterAll(() => server.stop())

test('the ZooKeeper test server works again after a restart and after SIGKILL', async () => {
  const { pid } = server
  expect(await modeOf(server.port)).toBe('standalone')
  await server.restart()
  expect(server.pid).not.toBe(pid)
  await server.kill()
  await expect(modeOf(server.port)).rejects.toThrow()
  await server.start()
  expect(await modeOf(server.port)).toBe('standalone')
})

test('the ZooKeeper test server responds only after it is resumed from a pause', async () => {
  server.pause()
  let answered = false
  const answer = fourLetterCommand(server.port, 'ruok').finally(() => (answered = true))
  await new Promise((resolve) => setTimeout(resolve, 200))
  expect(answered).toBe(false)
  server.resume()
  expect(await answer).toBe('imok')
})

test.for(['3.9', '3.10'])('the ZooKeeper test server can run version %s', async (version) => {
  await using other = await startZookeeper({ version })
  expect(await fourLetterCommand(other.port, 'srvr')).toContain(`Zookeeper version: ${version}.`)
})

test('a test ensemble has one leader, and elects another when the leader is killed', async () => {
  await using ensemble = await startEnsemble()
  const leader = await ensemble.leader()
  const modes = await Promise.all(ensemble.servers.map(({ port }) => modeOf(port)))
  expect(modes.sort()).toEqual(['follower', 'follower', 'leader'])
  await leader.kill()
  expect(await ensemble.leader()).not.toBe(leader)
})

test('a partitioned follower keeps serving until its connection to the leader times out', async () => {
  await using ensemble = await startEnsemble()
  const leader = await ensemble.leader()
  const follower = ensemble.servers.find((one) => one !== leader)
  if (follower === undefined) throw new Error('there is no follower')
  await ensemble.cutOff(follower)
  expect(await modeOf(follower.port)).toBe('follower')
  await expect.poll(() => modeOf(follower.port).catch(() => 'none'), { timeout: 15_000 }).toBe('none')
  expect(await ensemble.leader()).toBe(leader)
})
