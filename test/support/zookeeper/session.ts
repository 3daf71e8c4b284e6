import { systemClock } from '../../../src/util/clock.ts'
import { openSession } from '../../../src/stores/zookeeper/clients/open-session.ts'
import type { SessionConfig } from '../../../src/stores/zookeeper/clients/session.ts'
import type { ClientSession } from '../../../src/stores/zookeeper/clients/client-session.ts'
import { parseAddressOf } from '../../../src/stores/address/address.ts'

/** Opens a session that can be closed with `await using`. */
export async function openTestSession(
  url: string,
  settings: Partial<SessionConfig> = {},
): Promise<OpenedSession> {
  const address = parseAddressOf(url, 'zookeeper')
  const defaults = {
    address,
    timeoutMs: 10_000,
    openTimeoutMs: 15_000,
    clock: systemClock,
    acl: 'open',
  } as const
  const session = await openSession({ ...defaults, ...settings })
  return Object.assign(session, { [Symbol.asyncDispose]: () => session.close() })
}

export type OpenedSession = ClientSession & AsyncDisposable
