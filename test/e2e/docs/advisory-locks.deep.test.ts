/** Runs the code of docs/recipes/advisory-locks.md, as written, on PostgreSQL. */
import { once } from 'node:events'
import { runInThisContext } from 'node:vm'
import { transformSync } from 'esbuild'
import pg from 'pg'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { connect, isHoldfastError, type Holdfast } from '../../../src/index.ts'
import { startPostgres } from '../../support/databases/postgres.ts'
import { eventuallySlow } from '../../support/eventually.ts'
import { readPage } from '../../support/manual.ts'

const page = readPage('docs/recipes/advisory-locks.md')
const compile = (containing: string): string => transformSync(page.block(containing), { loader: 'ts' }).code
const session = compile(".lock('lock:report')")
const transaction = compile('function removeAdmin')
const leader = compile('.leader(')

function run(code: string, scope: object): Promise<unknown> {
  const source = `async ({ ${Object.keys(scope).join()} }) => {${code}}`
  return (runInThisContext(source) as (variables: object) => Promise<unknown>)(scope)
}

let url: string
beforeAll(async () => {
  const server = await startPostgres({ fast: true })
  url = server.url
  return () => server.stop()
}, 120_000)

async function openHoldfast(): Promise<Holdfast> {
  const holdfast = await connect(url)
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

async function openClient(): Promise<pg.Client> {
  const client = new pg.Client(url)
  await client.connect()
  onTestFinished(() => client.end())
  return client
}

test('the first example holds its lock during the work, whatever advisory lock is held', async () => {
  const [holdfast, client] = [await openHoldfast(), await openClient()]
  await client.query("SELECT pg_advisory_lock(hashtext('report'))")
  const doWork = vi.fn(() => holdfast.lock('lock:report').isLocked())
  await run(session, { holdfast, doWork })
  expect(doWork).toHaveResolvedWith(true)
  expect(await holdfast.lock('lock:report').isLocked()).toBe(false)
})

test('the advisory lock in a received transaction keeps the last admin', async () => {
  const [first, second, observer] = [await openClient(), await openClient(), await openClient()]
  await observer.query('CREATE TABLE admins (team int, id int); INSERT INTO admins VALUES (7, 1), (7, 2)')
  const remove = (tx: pg.Client, id: number) => run(`${transaction}await removeAdmin(tx, 7, id)`, { tx, id })
  for (const client of [first, second]) await client.query('BEGIN')
  await remove(first, 1)
  const outcome = remove(second, 2).catch(String)
  const waits = async () => (await observer.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount === 1
  await eventuallySlow(waits, 'the second caller waits for the COMMIT')
  await first.query('COMMIT')
  expect(await outcome).toBe('Error: A team needs an admin')
})

test("one try fails on a dead process's lease, but the leader takes over when it expires", async () => {
  const [dead, holdfast] = [await openHoldfast(), await openHoldfast()]
  const leftover = await dead.fencedLock('background').acquire({ leaseTime: 3_600_000 })
  expect(await holdfast.fencedLock('background').tryAcquire()).toBeNull()
  const doWork = vi.fn((signal: AbortSignal) => once(signal, 'abort'))
  const ended = run(`await ${leader}`, { holdfast, doWork, isHoldfastError })
  await expect.poll(() => holdfast.stats().waiting).toBe(1)
  expect(doWork).not.toHaveBeenCalled()
  // The lease expires without a release, as after a crash.
  await leftover.detach({ leaseTime: 100 })
  await expect.poll(() => doWork).toHaveBeenCalledOnce()
  expect((await dead.leader('background').current())?.token).toBeGreaterThan(leftover.token)
  await holdfast.close()
  await ended
})
