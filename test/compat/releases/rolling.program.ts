/**
 * A member of a rolling deployment. Arguments: the module to import as `holdfast`, and the server's port. It goes through all
 * objects again and again, prints `round` after each time and what was not as it has to be, and ends with its input.
 */
import { pathToFileURL } from 'node:url'
import { Redis } from 'ioredis'
import type * as today from '../../../src/index.js'

const [module = '', port] = process.argv.slice(2)
const { Holdfast } = (await import(pathToFileURL(module).href)) as typeof today
const redis = new Redis(Number(port), { host: '127.0.0.1' })
// No lease is to end only because the machine is busy.
const holdfast = new Holdfast(redis, { lockWatchdogTimeout: 300_000 })

const PERMITS = 2
const exclusive: Readonly<Record<string, today.ExclusiveLock>> = {
  lock: holdfast.lock('lock'),
  fair: holdfast.fairLock('fair'),
  spin: holdfast.spinLock('spin'),
  mutex: holdfast.mutex('mutex'),
  write: holdfast.readWriteLock('read-write').write,
  multi: holdfast.multiLock([holdfast.lock('multi-a'), holdfast.lock('multi-b')]),
  red: holdfast.redLock('red', [holdfast]),
}

/** Counts who is inside, on the server, where all processes are counted. */
async function checkHolderCount(name: string, maxHolders: number): Promise<void> {
  const count = await redis.incr(`inside:${name}`)
  if (count > maxHolders) console.log(`${name}: ${count} are inside`)
  await redis.decr(`inside:${name}`)
}

async function round(): Promise<void> {
  for (const [name, lock] of Object.entries(exclusive)) await lock.using(() => checkHolderCount(name, 1))
  await holdfast.readWriteLock('read-write').read.using(async () => {
    if (Number(await redis.get('inside:write')) > 0) console.log('read: a writer is inside')
  })
  await holdfast.fencedLock('fenced').using(async ({ token }) => {
    await checkHolderCount('fenced', 1)
    const before = Number(await redis.getset('token', token))
    if (before >= token) console.log(`fenced: token ${token} after ${before}`)
  })
  await holdfast
    .semaphore('semaphore', { permits: PERMITS })
    .using(() => checkHolderCount('semaphore', PERMITS))
  await holdfast
    .permitSemaphore('permits', { permits: PERMITS })
    .using(() => checkHolderCount('permits', PERMITS))
}

process.stdin.resume()
while (!process.stdin.readableEnded) {
  await round()
  console.log('round')
}
await holdfast.close()
redis.disconnect()
