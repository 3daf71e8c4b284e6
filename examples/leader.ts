// Elects one leader among several schedulers. The others wait, and one takes over as soon as the leader stops. The
// callback runs for one term; its `signal` aborts when the term is lost or the instance starts closing.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const terms: { readonly name: string; readonly token: number }[] = []

/** Runs one scheduler. In production, each would be a separate process. */
async function runScheduler(name: string): Promise<void> {
  const holdfast = createHoldfast(redis, { identity: { name } })
  try {
    await holdfast.leader('example:schedule').run(async ({ token, signal }) => {
      terms.push({ name, token })
      // To end its term, the leader closes its Holdfast instance after 100 ms. To step down on SIGTERM,
      // see "A service" in docs/shutdown.md.
      setTimeout(() => void holdfast.close(), 100)
      while (!signal.aborted) await sleep(10)
    })
  } finally {
    await holdfast.close()
  }
}

async function watchLeaders(): Promise<void> {
  await using holdfast = createHoldfast(redis)
  for await (const leader of holdfast.leader('example:schedule').observe()) {
    if (leader !== undefined)
      console.log(`${leader.process?.name ?? leader.owner} leads, term ${String(leader.token)}`)
    else if (terms.length === 3) return
  }
}

try {
  await Promise.all([watchLeaders(), ...['north', 'south', 'west'].map(runScheduler)])
} finally {
  redis.disconnect()
}
if (new Set(terms.map(({ token }) => token)).size !== 3) throw new Error('Two terms had the same token')
