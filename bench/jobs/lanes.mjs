// Callers who take and release lock after lock, each name used once: names fall on the nodes of a cluster by chance.
import { commandsSent, openContender } from '../contenders/open.mjs'

let contender
let taken = 0

export async function open({ contender: which, url }) {
  contender = await openContender(which, url)
}

/** Resolves with how many locks so many callers took in that time, and how many commands they sent. */
export async function run({ callers, ms }) {
  const endAt = performance.now() + ms
  const [takenBefore, sentBefore] = [taken, commandsSent()]
  const caller = async () => {
    while (performance.now() < endAt) {
      const release = await contender.acquire(`lanes:${process.pid}:${taken++}`)
      await release()
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return { pairs: taken - takenBefore, sent: commandsSent() - sentBefore }
}
