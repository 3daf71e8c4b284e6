/** Commands that look again and again, while their server goes away and comes back. */
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { startRedis, type RedisServer } from '../../support/server.js'
import { startHoldfast, holdfast, onTerminal, type RunningProcess } from './shell.js'

const RETRY_MESSAGE = 'Trying again'

/** The lock outlives a restart. */
async function hold(server: RedisServer, name: string): Promise<void> {
  await server.send('HSET', name, '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:1', '1')
  await server.send('SAVE')
}

/** Resolves when it has seen that the lock is held: a look has two scans at most, so the first one is over. */
async function waiter(server: RedisServer, ...options: readonly string[]): Promise<RunningProcess> {
  const waiting = startHoldfast(server.url, 'wait', 'orders', ...options)
  await eventually(async () => {
    const stats = String(await server.send('INFO', 'commandstats'))
    return Number(/^cmdstat_scan:calls=(\d+)/m.exec(stats)?.[1]) > 2
  }, 'it looks again')
  return waiting
}

test('wait and top go on when the server is back', async () => {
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

test('wait does not call a lock held or free if its time is over while the server is away', async () => {
  await using server = await startRedis()
  await hold(server, 'orders')
  const waiting = await waiter(server, '-w', '12')
  await server.kill()
  expect(await waiting.ended).toMatchObject({ code: 69 })
})

test('wait and top end if their first look is refused', async () => {
  await using server = await startRedis()
  await server.send('ACL', 'SETUSER', 'default', '-scan', '-@scripting')
  expect(await holdfast(server.url, 'wait', 'orders')).toMatchObject({ code: 69 })
  expect(await holdfast(server.url, 'top', '--json')).toMatchObject({ code: 69 })
})
