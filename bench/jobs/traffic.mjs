// A worker job that makes planned calls on time, whether or not earlier ones have ended.
import { subscribe } from 'node:diagnostics_channel'
import { setInterval } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'
import { startCalls } from '../support/arrivals.mjs'

const WARM_UP_CALLERS = 10
const WARM_UP_PAIRS = 10
const STANDING_LEASES = 5

let contender
let lostCount = 0

const nameOf = (index) => `bench:traffic:${index}`

/** Samples the resident memory. On Linux, the kernel's own peak can be that of the parent process. */
function trackPeakBytes() {
  let peak = 0
  const sample = () => (peak = Math.max(peak, process.memoryUsage.rss()))
  setInterval(sample, 100)
  return sample
}

export async function open({ contender: label, url }) {
  contender = await openContender(label, url)
  const warmUp = async (_, caller) => {
    for (let i = 0; i < WARM_UP_PAIRS; i++) {
      const release = await contender.acquire(`bench:warm-up:${process.pid}:${caller}`)
      await release()
    }
  }
  await Promise.all(Array.from({ length: WARM_UP_CALLERS }, warmUp))
}

/** Takes leases that the traffic does not ask for, and counts their losses. */
export async function holdStandingLeases() {
  subscribe('holdfast:lost', ({ lock }) => (lostCount += Number(lock.includes('bench:standing:'))))
  for (let i = 0; i < STANDING_LEASES; i++) await contender.acquire(`bench:standing:${process.pid}:${i}`)
}

export async function holdMostPopular(count) {
  for (let i = 0; i < count; i++) await contender.acquire(nameOf(0), 10_000)
}

/** Makes a call, and records its outcome in it. */
async function makeCall(call, now) {
  // Like a request, a call has its own async context. In the loop's, a read would count as nested in the earlier ones.
  if (call.at > 0) await Promise.resolve()
  try {
    const [name, secondName] = call.names.map(nameOf)
    const [waitMs, signal] = call.hasSignal
      ? [undefined, globalThis.AbortSignal.timeout(call.waitMs)]
      : [call.waitMs]
    const release = await contender.acquire(name, waitMs, { secondName, isWrite: call.isWrite, signal })
    call.grantedAt = now()
    if (call.holdMs > 0) await sleep(call.holdMs)
    call.releasedAt = now()
    await release()
  } catch (error) {
    call.error = error.code ?? error.message
  }
  call.endedAt = now()
}

/** @param {{ calls: import('../support/traffic.ts').Call[], beginAt: number, callers: number, drainMs: number }} input */
export async function run({ calls, beginAt, callers, drainMs }) {
  const now = () => Number(process.hrtime.bigint()) / 1e6 - beginAt
  await sleep(Math.max(0, -now()))
  const peakBytes = trackPeakBytes()
  const [sentBefore, cpuBefore, bytesBefore] = [commandsSent(), process.cpuUsage(), peakBytes()]
  const running = await startCalls(calls, { now, callers }, makeCall)
  await Promise.race([Promise.all(running), sleep(drainMs)])
  const { user, system } = process.cpuUsage(cpuBefore)
  return {
    outcomes: calls,
    endAt: now(),
    commands: commandsSent() - sentBefore,
    cpuSeconds: (user + system) / 1e6,
    megabytes: (peakBytes() - bytesBefore) / 1e6,
    lost: lostCount,
  }
}
