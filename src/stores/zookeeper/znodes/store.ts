import type { ProcessIdentity } from '../../../identity.js'
import type { EnsembleExamination } from '../../../engine/facts.js'
import type { LineSession, LineStore } from '../sequential/adapter.js'
import { formatHost } from '../../address/syntax.js'
import { openSession } from '../clients/open-session.js'
import type { SessionSettings } from '../clients/session.js'
import { examine } from '../doctor/collect-facts.js'
import { engineErrorOf } from './errors.js'
import { ZooKeeperLine, type LineLimits } from './session.js'

type StoreSettings = SessionSettings & Pick<LineLimits, 'maxEphemeralBytes'>

/** An ensemble of ZooKeeper's servers. */
export class ZooKeeperStore implements LineStore {
  readonly name = 'zookeeper'
  readonly address: string
  readonly #settings: StoreSettings
  readonly #process: string

  constructor(settings: StoreSettings, identity: ProcessIdentity | undefined) {
    const { servers, root } = settings.address
    this.address = servers.map(formatHost).join(',') + root
    this.#settings = settings
    this.#process = identity === undefined ? '' : `${identity.host} ${String(identity.pid)}`
  }

  async open(keepAlive: boolean): Promise<LineSession> {
    const { address, maxEphemeralBytes } = this.#settings
    try {
      const session = await openSession(this.#settings, keepAlive)
      return new ZooKeeperLine(session, this.#process, { root: address.root, maxEphemeralBytes })
    } catch (error) {
      throw engineErrorOf(error)
    }
  }

  examine(limitMs: number): Promise<EnsembleExamination> {
    return examine(this.#settings, limitMs)
  }
}
