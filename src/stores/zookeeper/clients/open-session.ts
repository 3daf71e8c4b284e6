import { pause } from '../../../util/clock.ts'
import type { ConnectMonitor } from '../../../util/connect-monitor.ts'
import { connectionLossError } from './connection.ts'
import { hasCode } from './errors.ts'
import { ClientSession } from './client-session.ts'
import type { SessionConfig } from './session.ts'
import { nodeTls } from '../../../util/tls.ts'

/**
 * The delay before setup is retried. Without it, a server that throttles requests but keeps the connection
 * would cause a busy loop.
 */
const RETRY_DELAY_MS = 100

/**
 * Opens a session, and creates the root unless `createRoot` is false. Lost connections are retried for
 * `openTimeoutMs`, and then reported as `ConnectionLoss`. A refusal (`AuthFailed`, `NoAuth`) rejects at once.
 * If `keepAlive` is false, the process may exit in the meantime.
 * @throws TypeError if the configuration is invalid
 * @throws ZooKeeperError if no session could be opened
 */
export async function openSession(
  config: SessionConfig,
  keepAlive = true,
  monitor?: ConnectMonitor,
): Promise<ClientSession> {
  validateSessionConfig(config)
  const { clock, openTimeoutMs } = config
  const deadlineMs = clock.now() + openTimeoutMs
  let session = new ClientSession(config)
  const stop = (): void => void session.close()
  monitor?.trackErrors(() => session.lastError)
  monitor?.signal?.addEventListener('abort', stop)
  // If `keepAlive` is true, this timer keeps the process alive, which the session's sockets and timers do
  // not.
  const keepAliveTimer = clock.setTimer(() => undefined, Number.MAX_SAFE_INTEGER, keepAlive)
  try {
    for (;;) {
      try {
        await session.whenUp(Math.max(0, deadlineMs - clock.now()))
        await prepareRoot(session, config)
        return session
      } catch (error) {
        if (!hasCode(error, 'ConnectionLoss', 'SessionExpired')) throw error
        if (clock.now() + RETRY_DELAY_MS >= deadlineMs) {
          // `diagnose()` contacts the servers to find the exact cause, so call it only if a caller is waiting
          // (`keepAlive`). Background attempts repeat throughout an outage, and their diagnostic connections
          // would keep the process alive.
          const cause =
            session.state !== 'down' ? error : keepAlive ? await session.diagnose() : session.lastError
          throw connectionLossError(`open a session within ${openTimeoutMs} ms`, 'not-applied', cause)
        }
      }
      await pause(clock, RETRY_DELAY_MS, false)
      if (session.state === 'ended' && monitor?.signal?.aborted !== true)
        session = await replaceSession(session, config)
    }
  } catch (error) {
    await session.close()
    throw error
  } finally {
    keepAliveTimer.cancel()
    monitor?.signal?.removeEventListener('abort', stop)
  }
}

/**
 * Starts a new session to replace one that has ended. If the server ended the old session because it rejected
 * the login, throws that `AuthFailed` error instead of trying again.
 */
async function replaceSession(endedSession: ClientSession, config: SessionConfig): Promise<ClientSession> {
  await endedSession.whenUp(0).catch((cause: unknown) => {
    if (hasCode(cause, 'AuthFailed')) throw cause
  })
  return new ClientSession(config)
}

/**
 * Checks that the root node exists, and creates it if allowed. This also tests the credentials, because a
 * server reports a missing login in its reply to the first request, not during the handshake.
 */
async function prepareRoot(
  session: ClientSession,
  { address, createRoot = true }: SessionConfig,
): Promise<void> {
  // If the root is `/`, it always exists, and its ACL may forbid the existence check. In that case, test the
  // login with a `sync` request, which needs no permissions.
  if (address.root === '') await session.sync('/zookeeper')
  else if (!(await session.hasRoot()) && createRoot) return session.ensureRoot()
  await session.adoptAcl()
}

/**
 * Validates the configuration without I/O.
 * @throws TypeError if the TLS, login or ACL options do not fit the address
 */
export function validateSessionConfig({ address, login, acl, tls }: SessionConfig): void {
  const credentialsHint = 'a user and a password in the address'
  if (tls !== undefined && !address.tls)
    throw new TypeError('zookeeper.tls needs an address that begins with zookeepers://')
  if (address.user === undefined && login !== undefined)
    throw new TypeError(`zookeeper.login '${login}' needs ${credentialsHint}`)
  if (address.user === undefined && acl === 'creator' && tls?.cert === undefined)
    throw new TypeError(`zookeeper.acl 'creator' needs ${credentialsHint}, or zookeeper.tls.cert`)
  try {
    nodeTls().createSecureContext(tls)
  } catch (cause) {
    throw new TypeError(`zookeeper.tls cannot be used: ${(cause as Error).message}`, { cause })
  }
}
