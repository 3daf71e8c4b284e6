import { EngineError } from '../../engine/engine.js'
import type { ZooKeeperFacts } from '../../engine/facts.js'
import { ZooKeeperEngine } from './engine.js'
import { parseZooKeeperAddress } from './clients/open-session.js'
import { ZooKeeperStore } from './store.js'
import { isError } from '../../util/errors.js'
import type { ResolvedHoldfastOptions } from '../../options/options.js'
import { PreparedBackend, type ConnectedBackend } from '../../engine/backend.js'

/**
 * Opens a session with the ensemble at `url`. Rejects with the last connection error if no server accepts the session
 * in time.
 * @throws TypeError if the address is invalid
 */
export async function connectZooKeeper(
  url: string,
  options: ResolvedHoldfastOptions,
  openTimeoutMs: number,
): Promise<ConnectedBackend> {
  const { clock, commandTimeout: listTimeoutMs } = options
  const store = createStore(url, options, openTimeoutMs)
  const session = await store.open(true).catch((error: unknown) => {
    throw error instanceof EngineError && isError(error.cause) ? error.cause : error
  })
  return {
    backend: new PreparedBackend(() => {
      const engine = new ZooKeeperEngine(store, session, { clock, listTimeoutMs })
      return { engine, userSupplied: false, close: () => engine.close() }
    }),
    abandon: () => session.close(),
  }
}

/**
 * Collects the doctor's facts without an existing session.
 * @throws TypeError if the address is invalid
 */
export function collectFacts(url: string, options: ResolvedHoldfastOptions): Promise<ZooKeeperFacts> {
  return createStore(url, options, options.commandTimeout).collectFacts(options.commandTimeout)
}

function createStore(url: string, options: ResolvedHoldfastOptions, openTimeoutMs: number): ZooKeeperStore {
  const { clock, lockWatchdogTimeout: timeoutMs, zookeeper, identity } = options
  const address = parseZooKeeperAddress(url)
  return new ZooKeeperStore({ address, timeoutMs, openTimeoutMs, clock, ...zookeeper }, identity)
}
