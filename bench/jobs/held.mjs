// Holds many locks and measures the client's cost of renewing them.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'

const BATCH_SIZE = 500

let contender
let releases = []

export async function hold({ contender: label, url, ttlMs, names }) {
  contender = await openContender(label, url, ttlMs)
  releases = []
  for (let first = 0; first < names.length; first += BATCH_SIZE) {
    const acquiring = names.slice(first, first + BATCH_SIZE).map((name) => contender.acquire(name))
    releases.push(...(await Promise.all(acquiring)))
  }
}

/**
 * Runs three phases of `ms` each: warm-up, measuring commands and CPU time, and measuring event loop delay.
 */
export async function measureRenewals({ ms }) {
  await sleep(ms)
  const [sent, cpu, startedAt] = [commandsSent(), process.cpuUsage(), performance.now()]
  await sleep(ms)
  const seconds = (performance.now() - startedAt) / 1_000
  const { user, system } = process.cpuUsage(cpu)
  const found = { commands: (commandsSent() - sent) / seconds, cpu: (user + system) / 1e6 / seconds }
  // The monitor wakes up every millisecond, which costs more CPU than the renewals, so it runs separately.
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  await sleep(ms)
  delay.disable()
  return { ...found, delayMs: delay.percentile(99) / 1e6 - 1 }
}

/** Releases all locks, and resolves with the number that had been lost. */
export async function releaseAll() {
  let lost = 0
  for (let first = 0; first < releases.length; first += BATCH_SIZE) {
    const outcomes = await Promise.allSettled(
      releases.slice(first, first + BATCH_SIZE).map((release) => release()),
    )
    lost += outcomes.filter(({ status }) => status === 'rejected').length
  }
  await contender.close()
  return lost
}
