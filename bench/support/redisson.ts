/** The Java library Redisson as a contender. */
import type { RedisServer } from '../../test/support/server.js'
import { JavaPeer } from '../../test/compat/redisson/support/java-peer.js'
import { ensureRedissonPeer, PeerMissing, REDISSON_VERSIONS } from '../../tools/servers/redisson-peer.mjs'
import type { Contender } from '../contenders/index.mjs'
import type { Participants } from './contention.js'
import { JavaProcesses, withFullJit, type JavaProcess } from './java.js'

const WATCHDOG_MS = 30_000

export const REDISSON: Contender = {
  name: `Redisson ${REDISSON_VERSIONS[0]}`,
  kind: 'peer',
  file: 'redisson',
  client: 'Java',
  setting: 'default',
}

/** Returns the processes that run a contender: JVMs for Redisson, and Node.js workers otherwise. */
export function participantsOf(
  contender: Contender,
  { workers, redisson }: { readonly workers: Participants; readonly redisson: Participants | undefined },
): Participants {
  return contender === REDISSON && redisson !== undefined ? redisson : workers
}

/** Starts `count` Redisson processes. Resolves to undefined if Java, Maven or the network is unavailable. */
export async function startRedisson(server: RedisServer, count: number): Promise<JavaProcesses | undefined> {
  try {
    const peer = ensureRedissonPeer(REDISSON_VERSIONS[0])
    const program = { ...peer, args: withFullJit(peer.args) }
    return await JavaProcesses.start(count, async (): Promise<JavaProcess> => {
      const java = await JavaPeer.start(program, server.port, { watchdogMs: WATCHDOG_MS })
      return {
        takeTurns: (name, plan, thread) =>
          java.thread(thread).takeTurns(`getLock/${encodeURIComponent(name)}`, plan),
        kill: () => java.kill(),
      }
    })
  } catch (error) {
    if (!(error instanceof PeerMissing)) throw error
    console.error(`holdfast: Redisson is skipped: ${error.message}`)
    return undefined
  }
}
