// Many callers in one process that wait for locks and then acquire them.
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'
import { verify } from '../support/verify.mjs'

const QUIET_MS = 250
const SETTLE_TIMEOUT_MS = 5_000
const SAMPLE_MS = 1_000

let contender
let waiters
let acquired = 0

async function heapUsedAfterGc() {
  for (let i = 0; i < 4; i++) {
    globalThis.gc()
    await sleep(20)
  }
  return process.memoryUsage().heapUsed
}

/** Waits until the callers have subscribed and stopped sending commands, or until the timeout. */
async function settle() {
  const endAt = performance.now() + SETTLE_TIMEOUT_MS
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
export async function wait({ contender: label, url, names, count }) {
  contender = await openContender(label, url)
  const release = await contender.acquire('bench:warm-up')
  await release()
  const before = await heapUsedAfterGc()
  waiters = Array.from({ length: count }, async (_, i) => {
    const release = await contender.acquire(names[i % names.length])
    acquired += 1
    await release()
  })
  await settle()
  const bytes = ((await heapUsedAfterGc()) - before) / count
  const sent = commandsSent()
  await sleep(SAMPLE_MS)
  verify(acquired === 0, `all ${count} callers should wait, but ${acquired} acquired a lock`)
  return { bytes, commands: ((commandsSent() - sent) * 1_000) / SAMPLE_MS }
}

/** Resolves when every waiter has acquired and released its lock. */
export async function drain() {
  const [sent, count] = [commandsSent(), waiters.length]
  const startedAt = performance.now()
  await Promise.all(waiters)
  const ms = performance.now() - startedAt
  waiters = undefined
  await contender.close()
  return { ms, sent: (commandsSent() - sent) / count }
}
