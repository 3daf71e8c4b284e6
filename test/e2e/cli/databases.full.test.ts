/** Tests the CLI with PostgreSQL as the store. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startPostgres } from '../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { expectOnePermitFreed } from './free-permit.ts'
import { startHoldfast, holdfast } from './shell.ts'

let server: DatabaseServer
beforeAll(async () => {
  server = await startPostgres()
})
afterAll(() => server[Symbol.asyncDispose]())

const type = (...argv: readonly string[]) => holdfast(server.url, ...argv)

test('on PostgreSQL, `holdfast ls` lists the lock that `holdfast run` holds, and `holdfast free` releases it', async () => {
  expect(await type('run', 'code', '--', 'sh', '-c', 'exit 7')).toMatchObject({ code: 7, err: '' })
  const script = 'trap "exit 0" TERM; echo in; while :; do sleep 0.1; done'
  const holder = startHoldfast(server.url, 'run', '--lease', '6', 'busy', '--', 'sh', '-c', script)
  await holder.waitForOutput('in')
  expect(await type('run', '-n', 'busy', '--', 'echo', 'no')).toMatchObject({ code: 1, out: '' })
  expect((await type('ls')).out).toMatch(/^busy\tlock\tsh@\S+, pid \d+\t/)
  expect(await type('free', '--yes', 'busy')).toMatchObject({ code: 0 })
  expect(await holder.ended).toMatchObject({ code: 76 })
})

test('on PostgreSQL, `holdfast free --permit` frees one permit', () => expectOnePermitFreed(server.url))

test('on PostgreSQL, `holdfast run` creates the schema of --table, and commands that only read do not', async () => {
  const table = ['--table', 'locks.holdfast_locks']
  for (const command of [['ls'], ['doctor']])
    expect(await type(...command, ...table)).toMatchObject({ code: 0 })
  const { code, err } = await type('run', ...table, 'migrate', '--', 'true')
  expect([code, err]).toEqual([0, expect.stringContaining('created the schema')])
})

test('on PostgreSQL, `holdfast elect` gives each new leader a higher fencing token', async () => {
  const lead = () => type('elect', 'lead', '-c', 'echo "$HOLDFAST_TOKEN"')
  const first = Number((await lead()).out)
  expect(first).toBeGreaterThan(1e15)
  expect(Number((await lead()).out)).toBeGreaterThan(first)
})
