import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { TrackedPromise } from '../../../contract/concurrency.js'
import { confirmSuite, type UserConnection } from '../confirm.suite.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { TS_LOADER } from '../../../support/ts-loader.js'

async function connect(connectionString: string): Promise<UserConnection> {
  const client = new pg.Client({ connectionString })
  await client.connect()
  return { run: (text) => client.query(text), end: () => client.end() }
}

confirmSuite(() => startPostgres({ fast: true }), { pool: 'pg', connect })

const PROGRAM = fileURLToPath(new URL('../confirm.program.ts', import.meta.url))

test(
  'S31: a holder paused past its lease before confirm() cannot commit a stale write',
  () => pauseHolderAt('read'),
  60_000,
)
test(
  'S31: a holder paused between confirm() and COMMIT keeps the next owner out until it commits',
  () => pauseHolderAt('confirmed'),
  60_000,
)

/** Stops the holder's process for longer than its lease while another instance waits for the lock. */
async function pauseHolderAt(stage: 'read' | 'confirmed'): Promise<void> {
  await using server = await startPostgres({ fast: true })
  const user = await connect(server.url)
  await user.run('CREATE TABLE account (sum int)')
  await user.run('INSERT INTO account VALUES (100)')
  const child = spawn(process.execPath, ['--import', TS_LOADER, PROGRAM, server.url], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const output: unknown[] = []
  const holdfast = await Holdfast.connect(server.url)
  const lock = holdfast.lock('ledger')
  const withdrawFive = () => lock.using(() => user.run('UPDATE account SET sum = sum - 5'))
  let other: TrackedPromise<unknown> | undefined
  for (let line = await lines.next(); !line.done; line = await lines.next()) {
    output.push(line.value)
    if (line.value === stage) {
      child.kill('SIGSTOP')
      other = new TrackedPromise(withdrawFive())
      // After `confirm`, no other caller gets the lock until the commit, however long that takes.
      if (stage === 'read') await other.promise
      else await new Promise((resolve) => setTimeout(resolve, 1_500))
      expect(other.state).toBe(stage === 'read' ? 'fulfilled' : 'pending')
      child.kill('SIGCONT')
    }
    child.stdin.write('\n')
  }
  await other?.promise
  expect(child.exitCode ?? (await once(child, 'exit'))[0]).toBe(0)
  const { rows } = (await user.run('SELECT sum FROM account')) as { rows: unknown }
  expect(rows).toEqual([{ sum: stage === 'read' ? 95 : 85 }])
  expect(output).toEqual(stage === 'read' ? ['read', 'expired'] : ['read', 'confirmed', 'done'])
  await holdfast.close()
  await user.end()
}
