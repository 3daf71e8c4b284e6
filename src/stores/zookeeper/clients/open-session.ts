import { createSecureContext } from 'node:tls'
import { pause } from '../../../util/clock.js'
import { parseAddressOf } from '../../address/address.js'
import type { ZooKeeperAddress } from '../../address/zookeeper.js'
import { lossOf } from './connection.js'
import { hasCode } from './errors.js'
import { LiveSession } from './live-session.js'
import type { Session, SessionSettings } from './session.js'

/** The pause before setup is retried. A server that throttles a request keeps the connection open. */
const RETRY_PAUSE_MS = 100

/** Parses an address that must be one of ZooKeeper. @throws TypeError */
export function parseZooKeeperAddress(text: string): ZooKeeperAddress {
  return parseAddressOf(text, 'zookeeper')
}

/**
 * Opens a session, and creates the root unless `createRoot` is false. Lost connections are retried until `openWithinMs`,
 * and then reported as `ConnectionLoss`. A refusal (`AuthFailed`, `NoAuth`) rejects at once.
 * `keepAlive` false lets the process exit meanwhile.
 * @throws TypeError for invalid settings; ZooKeeperError
 */
export async function openSession(settings: SessionSettings, keepAlive = true): Promise<Session> {
  refuseMistakes(settings)
  const { clock, openWithinMs } = settings
  const deadlineMs = clock.now() + openWithinMs
  let session = new LiveSession(settings)
  // A session's background work does not keep the process alive.
  const awake = clock.setTimer(() => undefined, Number.MAX_SAFE_INTEGER, keepAlive)
  try {
    for (;;) {
      try {
        await session.whenUp(Math.max(0, deadlineMs - clock.now()))
        await prepareRoot(session, settings)
        return session
      } catch (error) {
        if (!hasCode(error, 'ConnectionLoss', 'SessionExpired')) throw error
        if (clock.now() + RETRY_PAUSE_MS >= deadlineMs) {
          // A background attempt is repeated for as long as the outage lasts, and must not keep the process alive.
          const cause =
            session.state !== 'down' ? error : keepAlive ? await session.diagnose() : session.trouble
          throw lossOf(`open a session within ${openWithinMs} ms`, 'not-applied', cause)
        }
      }
      await pause(clock, RETRY_PAUSE_MS, false)
      if (session.state === 'over') session = await successorOf(session, settings)
    }
  } catch (error) {
    await session.close()
    throw error
  } finally {
    awake.cancel()
  }
}

/** A refused login may end the session through its own first request, which fails ours as a lost connection. */
async function successorOf(ended: LiveSession, settings: SessionSettings): Promise<LiveSession> {
  await ended.whenUp(0).catch((cause: unknown) => {
    if (hasCode(cause, 'AuthFailed')) throw cause
  })
  return new LiveSession(settings)
}

/** Always sends a request: a server that requires a login rejects the first request, not the handshake. */
async function prepareRoot(
  session: LiveSession,
  { address, createRoot = true }: SessionSettings,
): Promise<void> {
  // The server's own root always exists, and its ACL may forbid reading it.
  if (address.root === '') await session.sync('/zookeeper')
  else if (!(await session.hasRoot()) && createRoot) await session.ensureRoot()
}

/** Validates the settings without I/O. @throws TypeError */
export function refuseMistakes({ address, login, acl, tls }: SessionSettings): void {
  const who = 'a user and a password in the address'
  if (tls !== undefined && !address.tls)
    throw new TypeError('zookeeper.tls needs an address that begins with zookeepers://')
  if (address.user === undefined && login !== undefined) throw new TypeError(`login '${login}' needs ${who}`)
  if (address.user === undefined && acl === 'creator' && tls?.cert === undefined)
    throw new TypeError(`acl 'creator' needs ${who}, or zookeeper.tls.cert`)
  try {
    createSecureContext(tls)
  } catch (cause) {
    throw new TypeError(`zookeeper.tls cannot be used: ${(cause as Error).message}`, { cause })
  }
}
