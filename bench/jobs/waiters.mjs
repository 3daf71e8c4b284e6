// Many callers in one process that wait for locks and then acquire them.
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'
import { verify } from '../support/verify.mjs'

const QUIET_PERIOD_MS = 250
const SETTLE_TIMEOUT_MS = 5_000
const SAMPLE_MS = 1_000

let contender
let waiters
let acquiredCount = 0

async function heapUsedAfterGc() {
  for (let i = 0; i < 4; i++) {
    globalThis.gc()
    await sleep(20)
  }
  return process.memoryUsage().heapUsed
}

/** Waits until the callers have subscribed and stopped sending commands, or until the timeout. */
async function waitUntilQuiet() {
  const endAt = performance.now() + SETTLE_TIMEOUT_MS
  let previousCommandCount
  do {
    previousCommandCount = commandsSent()
    await sleep(QUIET_PERIOD_MS)
  } while (commandsSent() > previousCommandCount && performance.now() < endAt)
}

/**
 * Starts `count` waiters, spread over `names`. Resolves with the heap per waiter and the total commands per
 * second.
 */
export async function wait({ contender: label, url, names, count }) {
  contender = await openContender(label, url)
  const release = await contender.acquire('bench:warm-up')
  await release()
  const heapBytesBefore = await heapUsedAfterGc()
  waiters = Array.from({ length: count }, async (_, i) => {
    const release = await contender.acquire(names[i % names.length])
    acquiredCount += 1
    await release()
  })
  await waitUntilQuiet()
  const heapBytesPerWaiter = ((await heapUsedAfterGc()) - heapBytesBefore) / count
  const sentBefore = commandsSent()
  await sleep(SAMPLE_MS)
  verify(acquiredCount === 0, `all ${count} callers should wait, but ${acquiredCount} acquired a lock`)
  return { bytes: heapBytesPerWaiter, commands: ((commandsSent() - sentBefore) * 1_000) / SAMPLE_MS }
}

/** Resolves when every waiter has acquired and released its lock. */
export async function drain() {
  const [sentBefore, count] = [commandsSent(), waiters.length]
  const startedAt = performance.now()
  await Promise.all(waiters)
  const elapsedMs = performance.now() - startedAt
  waiters = undefined
  await contender.close()
  return { ms: elapsedMs, sent: (commandsSent() - sentBefore) / count }
}
