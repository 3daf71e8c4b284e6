import { EngineError } from '../engine/engine.js'
import { LineEngine } from '../engine/line/line-engine.js'
import { parseZooKeeperAddress } from '../engine/zookeeper/client/address.js'
import { ZooKeeperStore } from '../engine/zookeeper/zookeeper-store.js'
import { isError } from '../util/is-error.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'
import { PreparedBacking } from './backing.js'
import type { Reached } from './by-address.js'

/** Opens a session with the ensemble of an address. @throws TypeError for a bad address; rejects with what went wrong last */
export async function reachZooKeeper(
  url: string,
  settings: ResolvedHoldfastOptions,
  openWithinMs: number,
): Promise<Reached> {
  const { clock, commandTimeout: patienceMs, lockWatchdogTimeout: timeoutMs, zookeeper, identity } = settings
  const address = parseZooKeeperAddress(url)
  const store = new ZooKeeperStore({ address, timeoutMs, openWithinMs, clock, ...zookeeper }, identity)
  const session = await store.open(true).catch((error: unknown) => {
    throw error instanceof EngineError && isError(error.cause) ? error.cause : error
  })
  return {
    backing: new PreparedBacking(() => {
      const engine = new LineEngine(store, session, { clock, patienceMs })
      return { engine, lent: false, close: () => engine.close() }
    }),
    abandon: () => session.close(),
  }
}
