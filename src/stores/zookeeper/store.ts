import type { ProcessIdentity } from '../../identity.js'
import type { ConnectMonitor } from '../../util/connect-monitor.js'
import type { ZooKeeperFacts } from '../../engine/facts.js'
import type { SessionAdapter, StoreAdapter } from './sequential/adapter.js'
import { formatHost } from '../address/syntax.js'
import { hasCode } from './clients/errors.js'
import { openSession, validateSessionConfig } from './clients/open-session.js'
import type { SessionConfig } from './clients/session.js'
import { collectFacts } from './doctor/collect-facts.js'
import { toEngineError } from './znodes/errors.js'
import { ZnodeSession, type ZnodeSessionOptions } from './znodes/session.js'

type StoreConfig = SessionConfig & Pick<ZnodeSessionOptions, 'maxEphemeralBytes'>

/** Opens sessions with one ZooKeeper ensemble, and probes its servers for the health report of `doctor()`. */
export class ZooKeeperStore implements StoreAdapter {
  readonly name = 'zookeeper'
  readonly address: string
  readonly #config: StoreConfig
  readonly #processLabel: string

  /** @throws TypeError if the TLS, login or ACL options do not fit the address */
  constructor(config: StoreConfig, identity: ProcessIdentity | undefined) {
    const { servers, root } = config.address
    this.address = servers.map(formatHost).join(',') + root
    validateSessionConfig(config)
    this.#config = config
    this.#processLabel = identity === undefined ? '' : `${identity.host} ${String(identity.pid)}`
  }

  async open(keepAlive: boolean, monitor?: ConnectMonitor): Promise<SessionAdapter> {
    const { address, maxEphemeralBytes } = this.#config
    try {
      const session = await openSession(this.#config, keepAlive, monitor)
      return new ZnodeSession(session, this.#processLabel, { root: address.root, maxEphemeralBytes })
    } catch (error) {
      throw toEngineError(error)
    }
  }

  isRefusedLogin(error: Error): boolean {
    return hasCode(error, 'AuthFailed') || hasCode(error.cause, 'AuthFailed')
  }

  collectFacts(timeoutMs: number): Promise<ZooKeeperFacts> {
    return collectFacts(this.#config, timeoutMs)
  }
}
