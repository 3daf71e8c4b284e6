// Callers that acquire and release locks with unique names, which spreads the load over a cluster's nodes.
import { commandsSent, openContender } from '../contenders/open.mjs'

let contender
let acquiredCount = 0

export async function open({ contender: label, url }) {
  contender = await openContender(label, url)
}

/**
 * Runs `callers` callers for `ms`. Resolves with the number of acquire/release pairs and of commands sent.
 */
export async function run({ callers, ms }) {
  const endAt = performance.now() + ms
  const [acquiredBefore, sentBefore] = [acquiredCount, commandsSent()]
  const runCaller = async () => {
    while (performance.now() < endAt) {
      const release = await contender.acquire(`unique:${process.pid}:${acquiredCount++}`)
      await release()
    }
  }
  await Promise.all(Array.from({ length: callers }, runCaller))
  return { pairs: acquiredCount - acquiredBefore, sent: commandsSent() - sentBefore }
}
