import { parseAddress } from '../address/address.js'
import { EngineError } from '../../engine/engine.js'
import type { EnsembleExamination } from '../../engine/facts.js'
import { ZooKeeperEngine } from './engine.js'
import { parseZooKeeperAddress } from './clients/open-session.js'
import { ZooKeeperStore } from './znodes/store.js'
import { isError } from '../../util/errors.js'
import type { ResolvedHoldfastOptions } from '../../options/options.js'
import { PreparedBackend, type ConnectedBackend } from '../../engine/backend.js'
import { rejectInapplicableOptions } from '../../options/store-options.js'

/** Opens a session with the ensemble of an address. @throws TypeError for a bad address; rejects with what went wrong last */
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

/** Examines an ensemble without connecting first. Undefined for another store's address. @throws TypeError for a bad address or option */
export function collectZooKeeperFacts(
  url: string,
  options: ResolvedHoldfastOptions,
): Promise<EnsembleExamination> | undefined {
  if (parseAddress(url).store !== 'zookeeper') return undefined
  rejectInapplicableOptions(options, 'zookeeper')
  return createStore(url, options, options.commandTimeout).collectFacts(options.commandTimeout)
}

function createStore(url: string, options: ResolvedHoldfastOptions, openTimeoutMs: number): ZooKeeperStore {
  const { clock, lockWatchdogTimeout: timeoutMs, zookeeper, identity } = options
  const address = parseZooKeeperAddress(url)
  return new ZooKeeperStore({ address, timeoutMs, openTimeoutMs, clock, ...zookeeper }, identity)
}
