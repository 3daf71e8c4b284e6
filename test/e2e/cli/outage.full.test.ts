/** Tests the polling commands, wait and top, during a server outage. */
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { startHoldfast, holdfast, onTerminal, type RunningProcess } from './shell.ts'

const RETRY_MESSAGE = 'Trying again'

/** Writes a held lock and saves it to disk, so that it survives a restart. */
async function hold(server: RedisServer, name: string): Promise<void> {
  await server.send('HSET', name, '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:1', '1')
  await server.send('SAVE')
}

/**
 * Starts `holdfast wait` and resolves after its first poll. A poll has at most two SCANs, so a third proves it is
 * over.
 */
async function waiter(server: RedisServer, ...options: readonly string[]): Promise<RunningProcess> {
  const waiting = startHoldfast(server.url, 'wait', 'orders', ...options)
  await eventually(async () => {
    const stats = String(await server.send('INFO', 'commandstats'))
    return Number(/^cmdstat_scan:calls=(\d+)/m.exec(stats)?.[1]) > 2
  }, 'the second poll has started')
  return waiting
}

test('`holdfast wait` and `holdfast top` resume after the server restarts', async () => {
  await using server = await startRedis()
  await hold(server, 'orders')
  const waiting = await waiter(server)
  const [lines, table] = [startHoldfast(server.url, 'top', '--json'), onTerminal(server.url, 'holdfast top')]
  for (const top of [lines, table]) await top.waitForOutput('orders')
  await server.kill()
  for (const command of [waiting, lines, table]) await command.waitForOutput(RETRY_MESSAGE)
  expect(waiting.err).toMatch(/^holdfast: Lock 'orders': /)
  await server.start()
  await hold(server, 'later')
  for (const top of [lines, table]) await top.waitForOutput('later')
  expect(lines.out).not.toMatch(/^\[\]$/m)
  expect(waiting.child.exitCode).toBeNull()
  await server.send('DEL', 'orders')
  expect(await waiting.ended).toMatchObject({ code: 0 })
  table.type('\x03')
  await table.ended
})

test('`holdfast wait` exits with 69 if it times out while the server is down', async () => {
  await using server = await startRedis()
  await hold(server, 'orders')
  const waiting = await waiter(server, '-w', '12')
  await server.kill()
  expect(await waiting.ended).toMatchObject({ code: 69 })
})

test('`holdfast wait` and `holdfast top` exit with 69 if the ACL denies their first poll', async () => {
  await using server = await startRedis()
  await server.send('ACL', 'SETUSER', 'default', '-scan', '-@scripting')
  expect(await holdfast(server.url, 'wait', 'orders')).toMatchObject({ code: 69 })
  expect(await holdfast(server.url, 'top', '--json')).toMatchObject({ code: 69 })
})
