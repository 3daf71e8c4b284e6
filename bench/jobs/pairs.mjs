// Runs several contenders in one process. Each acquires and releases uncontended locks for a time slice.
import { commandsSent, connectionsUsed, openContender } from '../contenders/open.mjs'

const opened = []

export async function prepare({ contenders, url }) {
  for (const contender of contenders) opened.push(await openContender(contender, url))
}

/** Measures pairs per second, and client CPU time and commands per pair. Each caller uses its own lock. */
export async function slice({ index, callers, sliceMs }) {
  const { acquire } = opened[index]
  let pairs = 0
  connectionsUsed()
  const [cpu, sentBefore] = [process.cpuUsage(), commandsSent()]
  const startedAt = performance.now()
  const caller = async (_, i) => {
    const name = `bench:${index}:${i}`
    while (performance.now() - startedAt < sliceMs) {
      const release = await acquire(name)
      await release()
      pairs += 1
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  const seconds = (performance.now() - startedAt) / 1_000
  const { user, system } = process.cpuUsage(cpu)
  return {
    perSecond: pairs / seconds,
    cpuMicros: (user + system) / pairs,
    sent: (commandsSent() - sentBefore) / pairs,
    connections: connectionsUsed(),
  }
}

export async function close() {
  for (const contender of opened) await contender.close()
}
