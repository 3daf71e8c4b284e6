/**
 * Makes every call under a name of its own, and prints those whose name is still in the heap when all leases have ended.
 * It needs Redis: the SQL stores cache recent rows, and ZooKeeper lacks some of the objects.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { getHeapSnapshot } from 'node:v8'
import { connect, ManualClock } from '../../src/index.ts'
import { CALLS, type Call } from '../support/calls.ts'

const DAY_MS = 86_400_000
const clock = new ManualClock(Date.now())
const holdfast = await connect(String(process.argv[2]), { clock, commandTimeout: 60_000 })

/** A concatenated string would appear in the snapshot as its parts. */
const nameOf = (index: number): string => ['traced', index, ''].join('-')

async function play({ effect, prepare }: Call, name: string): Promise<void> {
  const call = await prepare(holdfast, name)
  const results = [await call()]
  if (effect === 'grants') {
    // These use up the permits, and then wait.
    const controller = new AbortController()
    const { signal } = controller
    setTimeout(() => controller.abort(), 500)
    results.push(...(await Promise.all([1, 2, 3].map(() => call({ signal }).catch(() => undefined)))))
  }
  for (const result of results)
    await (result as Partial<AsyncDisposable> | undefined)?.[Symbol.asyncDispose]?.()
}

// `read.acquire()` records its lease in the caller's async context, so the calls get one that ends with them.
await new AsyncLocalStorage().run('calls', async () => {
  await Promise.all(CALLS.map((call, index) => sleep(0).then(() => play(call, nameOf(index)))))
})
// This one is still in use, which shows that the search can find a name.
const control = holdfast.lock(nameOf(CALLS.length))
let kept: string[] = []
for (let round = 0; round < 4 && kept.length !== 1; round++) {
  for (let i = 0; i < 3; i++) {
    await sleep(200)
    clock.block(DAY_MS)
    await clock.advance(0)
  }
  // Keeping the most recent command is no leak.
  await holdfast.lock('last').using(() => undefined)
  const indexes = (await text(getHeapSnapshot())).match(/(?<=traced-)\d+(?=-)/g)
  kept = [...new Set(indexes)].map((index) => CALLS[Number(index)]?.title ?? 'control')
}
console.log(JSON.stringify(kept))
await control.isLocked()
process.exit()
