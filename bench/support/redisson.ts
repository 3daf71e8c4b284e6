/** The Java library Redisson as a contender. */
import type { RedisServer } from '../../test/support/server.ts'
import { JavaPeer } from '../../test/compat/redisson/support/java-peer.ts'
import { ensureRedissonPeer, REDISSON_VERSIONS } from '../../tools/servers/redisson-peer.mjs'
import type { Contender } from '../contenders/index.mjs'
import { JavaProcesses, withFullJit, type JavaProcess } from './java.ts'

const WATCHDOG_MS = 30_000

export const REDISSON: Contender = {
  name: `Redisson ${REDISSON_VERSIONS[0]}`,
  kind: 'peer',
  file: 'redisson',
  client: 'Java',
  setting: 'default',
}

/** Starts `count` Redisson processes. Needs Java and Maven. */
export function startRedisson(server: RedisServer, count: number): Promise<JavaProcesses> {
  const peer = ensureRedissonPeer(REDISSON_VERSIONS[0])
  const program = { ...peer, args: withFullJit(peer.args) }
  return JavaProcesses.start(count, async (): Promise<JavaProcess> => {
    const java = await JavaPeer.start(program, server.port, { watchdogMs: WATCHDOG_MS })
    return {
      takeTurns: (name, plan, thread) =>
        java.thread(thread).takeTurns(`getLock/${encodeURIComponent(name)}`, plan),
      kill: () => java.kill(),
    }
  })
}
