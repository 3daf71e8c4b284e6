import type { Credentials, RedisAddress } from '../../address/redis.js'
import type { Host } from '../../address/syntax.js'
import { tlsOptions } from '../../address/tls-options.js'
import { obstacleFrom } from './errors.js'
import { OwnLink } from './shared/resp-connection.js'
import { ReplyError, type Reply } from './shared/resp.js'
import { advised } from './shared/advice.js'
import { withTimeout } from '../../../util/timeouts.js'

/** For one server: whoever waits for this has waited for long. */
const ASK_WITHIN_MS = 1_000
const SILENT = 'connected, but silent'

/** Sends a command behind the greeting. */
type Ask = (args: readonly string[]) => Promise<Reply>

/**
 * Why there is no connection to an address: each of its hosts is asked once more, by a plain connection. The libraries often say
 * only that theirs is closed, or nothing at all, and each in words of its own. Undefined: they all answer as they should.
 * Rejects only if a certificate file cannot be read.
 */
export async function whyNot(address: RedisAddress): Promise<string | undefined> {
  // The password must not go to a server that the client never contacted.
  if (address.kind === 'server' && address.redirected) return undefined
  const reasons = await Promise.all(address.hosts.map((host) => reasonAt(host, address)))
  const told = [...new Set(reasons.filter((reason) => reason !== undefined))]
  return told.length === 0 ? undefined : advised(told.join(', '))
}

async function reasonAt(host: Host, address: RedisAddress): Promise<string | undefined> {
  switch (address.kind) {
    case 'server':
    case 'socket':
      return trouble(host, address, (ask) => ask(['PING']))
    case 'cluster':
      return trouble(host, address, async (ask) => {
        const [state] = /cluster_state:(?!ok)\w+/.exec(String(await ask(['CLUSTER', 'INFO']))) ?? []
        if (state !== undefined) throw new ReplyError(state)
      })
    case 'sentinel': {
      let primary: Host | undefined
      const atSentinel = await trouble(host, { ...address, ...address.sentinel }, async (ask) => {
        primary = await primaryKnownTo(ask, address.name)
      })
      if (primary === undefined) return atSentinel
      const atPrimary = await trouble(primary, address, (ask) => ask(['PING']))
      return atPrimary === undefined ? undefined : `primary: ${atPrimary}`
    }
  }
}

async function primaryKnownTo(ask: Ask, name: string): Promise<Host> {
  const reply = await ask(['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name])
  if (!Array.isArray(reply)) throw new ReplyError(`ERR No such master with that name: '${name}'`)
  const [host, port] = reply as readonly Reply[]
  return { host: String(host), port: Number(port) }
}

/** What keeps a server from answering; undefined: nothing. */
async function trouble(
  { host, port }: Host,
  { tls, username, password }: Credentials & Pick<RedisAddress, 'tls'>,
  question: (ask: Ask) => Promise<unknown>,
): Promise<string | undefined> {
  const target = { host, port, tls: tlsOptions(tls) }
  const link = new OwnLink(target, { onDrop: () => undefined })
  const asking = async (): Promise<void> => {
    await link.connected
    if (password) await link.command(['AUTH', ...(username ? [username] : []), password])
    await question((args) => link.command(args))
  }
  try {
    await withTimeout(ASK_WITHIN_MS, asking(), true)
    return undefined
  } catch (error) {
    const at = `${host}:${String(port)}`
    // What an open connection does not do is to fail.
    const isSilent = link.isOpen && !(error instanceof ReplyError)
    const reason = isSilent ? SILENT : obstacleFrom(error).message
    return reason.includes(at) ? reason : `${at}: ${reason}`
  } finally {
    link.close()
  }
}
