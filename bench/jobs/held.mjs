// Holds many locks and measures the client's cost of renewing them.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'

const AT_ONCE = 500

let contender
let releases = []

export async function hold({ contender: which, url, ttlMs, names }) {
  contender = await openContender(which, url, ttlMs)
  releases = []
  for (let first = 0; first < names.length; first += AT_ONCE) {
    const taken = names.slice(first, first + AT_ONCE).map((name) => contender.acquire(name))
    releases.push(...(await Promise.all(taken)))
  }
}

/**
 * Runs three phases of `ms` each: warm-up, measuring commands and CPU time, and measuring event loop delay.
 */
export async function keep({ ms }) {
  await sleep(ms)
  const [sent, cpu, begun] = [commandsSent(), process.cpuUsage(), performance.now()]
  await sleep(ms)
  const seconds = (performance.now() - begun) / 1_000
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
export async function free() {
  let lost = 0
  for (let first = 0; first < releases.length; first += AT_ONCE) {
    const ended = await Promise.allSettled(releases.slice(first, first + AT_ONCE).map((release) => release()))
    lost += ended.filter(({ status }) => status === 'rejected').length
  }
  await contender.close()
  return lost
}
