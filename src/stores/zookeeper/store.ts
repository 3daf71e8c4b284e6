import type { ProcessIdentity } from '../../identity.ts'
import type { ConnectMonitor } from '../../util/connect-monitor.ts'
import type { ZooKeeperFacts } from '../../engine/facts.ts'
import { formatHost } from '../address/syntax.ts'
import { hasCode } from './clients/errors.ts'
import { openSession, validateSessionConfig } from './clients/open-session.ts'
import type { SessionConfig } from './clients/session.ts'
import { collectFacts } from './doctor/collect-facts.ts'
import { toEngineError } from './znodes/errors.ts'
import { ZnodeSession, type ZnodeSessionOptions } from './znodes/session.ts'

type StoreConfig = SessionConfig & Pick<ZnodeSessionOptions, 'maxEphemeralBytes' | 'clockDrift'>

/** Opens sessions with one ZooKeeper ensemble, and probes its servers for the health report of `doctor()`. */
export class ZooKeeperStore {
  /** The store's name in messages. */
  readonly name = 'zookeeper'
  /** The servers and the root path, for messages. */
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

  /**
   * Opens a session. If `keepAlive` is false, the process may exit in the meantime. Rejects with an
   * `EngineError`, whose kind is `refused` if a retry would not help.
   */
  async open(keepAlive: boolean, monitor?: ConnectMonitor): Promise<ZnodeSession> {
    const { address, maxEphemeralBytes, clockDrift } = this.#config
    try {
      const session = await openSession(this.#config, keepAlive, monitor)
      return new ZnodeSession(session, this.#processLabel, {
        root: address.root,
        maxEphemeralBytes,
        clockDrift,
      })
    } catch (error) {
      throw toEngineError(error)
    }
  }

  /** Whether an error of `open`, or a session's `lastError`, says that a server refused the login. */
  isRefusedLogin(error: Error): boolean {
    return hasCode(error, 'AuthFailed') || hasCode(error.cause, 'AuthFailed')
  }

  /** Probes the servers for the health report of `doctor()`. `timeoutMs` applies to each probe. */
  collectFacts(timeoutMs: number): Promise<ZooKeeperFacts> {
    return collectFacts(this.#config, timeoutMs)
  }
}
