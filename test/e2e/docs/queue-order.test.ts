/** Runs the inbox of docs/recipes/queue-workers.md on BullMQ, with workers that each have their own Holdfast. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { runInNewContext } from 'node:vm'
import { Queue, Worker, type Job } from 'bullmq'
import { transformSync } from 'esbuild'
import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { readPage } from '../../support/manual.ts'
import { startRedis } from '../../support/server.ts'

interface Recipe {
  readonly submit: (customer: string, body: string) => Promise<void>
  readonly drainInbox: (job: Job<string>) => Promise<void>
}

const block = readPage('docs/recipes/queue-workers.md').block('function drainInbox')
const { code } = transformSync(block.replaceAll(/^import .*|^export /gm, ''), { loader: 'ts' })

async function startWorkers(handle: (message: { body: string }) => Promise<void>) {
  const server = await startRedis()
  onTestFinished(() => server.stop())
  const connection = { url: server.url }
  const [redis, queue] = [new Redis(server.url), new Queue('inboxes', { connection })]
  onTestFinished(() => queue.close().then(() => redis.disconnect()))
  const startWorker = async () => {
    const holdfast = await connect(server.url)
    const globals = { holdfast, redis, queue, handle, randomUUID }
    const recipe = runInNewContext(`${code}; ({ submit, drainInbox })`, globals) as Recipe
    const worker = new Worker('inboxes', recipe.drainInbox, { connection, concurrency: 4 })
    onTestFinished(() => worker.close().then(() => holdfast.close()))
    return recipe
  }
  const [first] = await Promise.all([startWorker(), startWorker(), startWorker()])
  return { ...first, redis, url: server.url }
}

test("each customer's messages are handled once and in order, although some fail at first", async () => {
  const handled: Record<string, number[]> = { a: [], b: [], c: [], d: [] }
  const failing = new Set(['a 0', 'b 7', 'c 19'])
  const { submit } = await startWorkers(async ({ body }) => {
    const [customer = '', index] = body.split(' ')
    await sleep(Number(index) % 3)
    if (failing.delete(body)) throw new Error('try again')
    handled[customer]?.push(Number(index))
  })
  const order = Array.from({ length: 20 }, (_, index) => index)
  await Promise.all(
    Object.keys(handled).map(async (customer) => {
      for (const index of order) await submit(customer, `${customer} ${index}`)
    }),
  )
  await eventually(() => Object.values(handled).flat().length >= 80, 'all messages are handled')
  expect(handled).toEqual({ a: order, b: order, c: order, d: order })
})

test('a holder that has lost the lock removes no message but its own', async () => {
  const started: string[] = []
  const [stale, next] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  const { submit, url, redis } = await startWorkers(async ({ body }) => {
    started.push(body)
    if (started.length === 1) await stale.promise
    if (body === 'second') await next.promise
  })
  await submit('a', 'first')
  await eventually(() => started.length === 1, 'the first holder hangs')
  await using operator = await connect(url)
  await operator.lock('lock:inbox:a').forceRelease()
  await submit('a', 'second')
  await eventually(() => started.includes('second'), 'the next holder has reached the second message')
  stale.resolve(undefined)
  await sleep(0) // Its removal is now sent, on the connection that reads the inbox below.
  const inbox = await redis.lrange('inbox:a', 0, -1)
  next.resolve(undefined)
  expect(inbox).toEqual([expect.stringContaining('second')])
})
