// Many callers in one process that wait for locks and then acquire them.
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'
import { prove } from '../support/proofs.mjs'

const QUIET_MS = 250
const SETTLED_WITHIN_MS = 5_000
const WATCHED_MS = 1_000

let contender
let served
let entered = 0

async function heap() {
  for (let i = 0; i < 4; i++) {
    globalThis.gc()
    await sleep(20)
  }
  return process.memoryUsage().heapUsed
}

/** Waits until the callers have subscribed and stopped sending commands, or until the timeout. */
async function settle() {
  const endAt = performance.now() + SETTLED_WITHIN_MS
  let before
  do {
    before = commandsSent()
    await sleep(QUIET_MS)
  } while (commandsSent() > before && performance.now() < endAt)
}

/**
 * Starts `count` waiters, spread over `names`. Resolves with the heap per waiter and the total commands per
 * second.
 */
export async function wait({ contender: which, url, names, count }) {
  contender = await openContender(which, url)
  const release = await contender.acquire('bench:warm-up')
  await release()
  const before = await heap()
  served = Array.from({ length: count }, async (_, i) => {
    const release = await contender.acquire(names[i % names.length])
    entered += 1
    await release()
  })
  await settle()
  const bytes = ((await heap()) - before) / count
  const sent = commandsSent()
  await sleep(WATCHED_MS)
  prove(entered === 0, `all ${count} callers should wait, but ${entered} acquired a lock`)
  return { bytes, commands: ((commandsSent() - sent) * 1_000) / WATCHED_MS }
}

/** Resolves when every waiter has acquired and released its lock. */
export async function drain() {
  const [sent, count] = [commandsSent(), served.length]
  const begun = performance.now()
  await Promise.all(served)
  const ms = performance.now() - begun
  served = undefined
  await contender.close()
  return { ms, sent: (commandsSent() - sent) / count }
}
