/** Redisson itself. */
import type { RedisServer } from '../../test/support/server.js'
import { JavaPeer } from '../../test/compat/redisson/support/java-peer.js'
import { ensureRedissonPeer, PeerMissing, REDISSON_VERSIONS } from '../../tools/servers/redisson-peer.mjs'
import type { Contender } from '../contenders/index.mjs'
import type { Participants } from './contest.js'
import { JavaProcesses, withoutHaste, type JavaProcess } from './java.js'

const WATCHDOG_MS = 30_000

export const REDISSON: Contender = {
  name: `Redisson ${REDISSON_VERSIONS[0]}`,
  kind: 'peer',
  file: 'redisson',
  client: 'Java',
  setting: 'default',
}

/** Whoever a contender runs in. */
export function participantsOf(
  contender: Contender,
  { workers, redisson }: { readonly workers: Participants; readonly redisson: Participants | undefined },
): Participants {
  return contender === REDISSON && redisson !== undefined ? redisson : workers
}

/** Undefined without Java, Maven or the network. */
export async function startRedisson(server: RedisServer, count: number): Promise<JavaProcesses | undefined> {
  try {
    const peer = ensureRedissonPeer(REDISSON_VERSIONS[0])
    const program = { ...peer, args: withoutHaste(peer.args) }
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
    console.error(`holdfast: Redisson is left out: ${error.message}`)
    return undefined
  }
}
