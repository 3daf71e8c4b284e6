// Holds many locks and measures the client's cost of renewing them.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'

const BATCH_SIZE = 500

export async function hold({ contender: label, url, ttlMs, names }) {
  const contender = await openContender(label, url, ttlMs)
  for (let batchStart = 0; batchStart < names.length; batchStart += BATCH_SIZE) {
    const acquisitions = names
      .slice(batchStart, batchStart + BATCH_SIZE)
      .map((name) => contender.acquire(name))
    await Promise.all(acquisitions)
  }
}

/**
 * Runs three phases of `ms` each: warm-up, measuring commands and CPU time, and measuring event loop delay.
 */
export async function measureRenewals({ ms }) {
  await sleep(ms)
  const [sentBefore, cpuBefore, startedAt] = [commandsSent(), process.cpuUsage(), performance.now()]
  await sleep(ms)
  const seconds = (performance.now() - startedAt) / 1_000
  const { user, system } = process.cpuUsage(cpuBefore)
  const renewalCost = {
    commands: (commandsSent() - sentBefore) / seconds,
    cpu: (user + system) / 1e6 / seconds,
  }
  // Measure the event loop delay in a separate phase. The delay monitor wakes up every millisecond, which
  // would use more CPU time than the renewals themselves.
  const delayMonitor = monitorEventLoopDelay({ resolution: 1 })
  delayMonitor.enable()
  await sleep(ms)
  delayMonitor.disable()
  return { ...renewalCost, delayMs: delayMonitor.percentile(99) / 1e6 - 1 }
}
