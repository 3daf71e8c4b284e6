// Callers that take turns on the same locks, and note by the machine's clock when each of them was inside.
import { setTimeout as sleep } from 'node:timers/promises'
import { commandsSent, openContender } from '../contenders/open.mjs'

/** A rest varies by this part of it, so that a poller's attempts do not keep step with the releases. */
const JITTER = 0.3

let contender
let opened = 0

/** Monotonic milliseconds that all processes of the machine share. */
function now() {
  return Number(process.hrtime.bigint()) / 1e6
}

export async function open({ contender: which, url }) {
  contender = await openContender(which, url)
  // A name of its own: the contender before may have left something of another kind.
  const name = `bench:warm-up:${process.pid}:${++opened}`
  // Whatever is made late is made now: scripts, subscriptions, compiled code.
  for (let i = 0; i < 20; i++) {
    const release = await contender.acquire(name)
    await release()
  }
}

export async function close() {
  await contender.close()
}

/**
 * Runs until `endAt`, and then until everybody has had the lock once more or `patienceMs` is over.
 * After a hold each caller rests, so that with a rest it is not among the next ones.
 * The locks start spread over one hold, so that their releases do not coincide.
 */
export async function run({ names, callers, beginAt, endAt, holdMs, restMs, patienceMs }) {
  const grants = { caller: [], asked: [], entered: [], left: [] }
  const waitingSince = new Map()
  const [sentBefore, cpuBefore] = [commandsSent(), process.cpuUsage()]

  async function caller(name, place, delayMs) {
    if (delayMs > 0) await sleep(delayMs)
    while (now() < endAt) {
      const asked = now()
      waitingSince.set(place, asked)
      const release = await contender.acquire(name)
      const entered = now()
      waitingSince.delete(place)
      if (holdMs > 0) await sleep(holdMs)
      grants.caller.push(place)
      grants.asked.push(asked)
      grants.entered.push(entered)
      grants.left.push(now())
      await release()
      if (restMs > 0) await sleep(restMs * (1 + JITTER * (2 * Math.random() - 1)))
    }
  }

  await sleep(Math.max(0, beginAt - now()))
  const running = names.flatMap((name, i) =>
    Array.from({ length: callers }, (_, j) => caller(name, i * callers + j, (i * holdMs) / names.length)),
  )
  const all = Promise.all(running)
  all.catch(() => undefined)
  await Promise.race([all, sleep(endAt + patienceMs - now())])
  const { user, system } = process.cpuUsage(cpuBefore)
  return {
    ...Object.fromEntries(Object.entries(grants).map(([key, list]) => [key, Float64Array.from(list)])),
    waitingSince: [...waitingSince.values()],
    sent: commandsSent() - sentBefore,
    cpuMs: (user + system) / 1_000,
  }
}
