import { parseAddress } from '../address/address.js'
import { EngineError } from '../../engine/engine.js'
import type { EnsembleExamination } from '../../engine/facts.js'
import { LineEngine } from './engine.js'
import { parseZooKeeperAddress } from './clients/open-session.js'
import { ZooKeeperStore } from './znodes/store.js'
import { isError } from '../../util/errors.js'
import type { ResolvedHoldfastOptions } from '../../options/options.js'
import { PreparedBackend, type ConnectedBackend } from '../../engine/backend.js'
import { rejectInapplicableOptions } from '../../options/store-options.js'

/** Opens a session with the ensemble of an address. @throws TypeError for a bad address; rejects with what went wrong last */
export async function reachZooKeeper(
  url: string,
  settings: ResolvedHoldfastOptions,
  openWithinMs: number,
): Promise<ConnectedBackend> {
  const { clock, commandTimeout: patienceMs } = settings
  const store = storeAt(url, settings, openWithinMs)
  const session = await store.open(true).catch((error: unknown) => {
    throw error instanceof EngineError && isError(error.cause) ? error.cause : error
  })
  return {
    backend: new PreparedBackend(() => {
      const engine = new LineEngine(store, session, { clock, patienceMs })
      return { engine, userSupplied: false, close: () => engine.close() }
    }),
    abandon: () => session.close(),
  }
}

/** Examines an ensemble without connecting first. Undefined for another store's address. @throws TypeError for a bad address or option */
export function examineZooKeeper(
  url: string,
  settings: ResolvedHoldfastOptions,
): Promise<EnsembleExamination> | undefined {
  if (parseAddress(url).store !== 'zookeeper') return undefined
  rejectInapplicableOptions(settings, 'zookeeper')
  return storeAt(url, settings, settings.commandTimeout).examine(settings.commandTimeout)
}

function storeAt(url: string, settings: ResolvedHoldfastOptions, openWithinMs: number): ZooKeeperStore {
  const { clock, lockWatchdogTimeout: timeoutMs, zookeeper, identity } = settings
  const address = parseZooKeeperAddress(url)
  return new ZooKeeperStore({ address, timeoutMs, openWithinMs, clock, ...zookeeper }, identity)
}
