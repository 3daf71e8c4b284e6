import { withReplyTimeout, translateError } from './errors.js'
import type { ClientPort, RawReply } from './clients/adapter.js'

/** How many keys a server scans in one step. That takes a millisecond, in which it serves nobody else. */
const SCAN_COUNT = '1000'

/**
 * The keys of all primaries that fit a pattern, a page at a time. Whatever is there all the time comes, and may come twice; of what is
 * made or removed meanwhile nothing is sure. Rejects with `EngineError` only.
 */
export async function* scanKeys(
  adapter: ClientPort,
  pattern: string,
  timeoutMs: number,
): AsyncGenerator<readonly string[], void, undefined> {
  // A client may look its cluster's servers up with the first command only.
  if (adapter.cluster) await awaitReply(adapter.ask(['PING']), timeoutMs)
  for (const address of adapter.primaries()) {
    let cursor = '0'
    do {
      const command = ['SCAN', cursor, 'MATCH', pattern, 'COUNT', SCAN_COUNT]
      const page = parsePage(await awaitReply(adapter.askAt(address, command), timeoutMs))
      cursor = page.cursor
      yield page.keys
    } while (cursor !== '0')
  }
}

async function awaitReply(reply: Promise<RawReply>, timeoutMs: number): Promise<RawReply> {
  try {
    return await withReplyTimeout(timeoutMs, reply)
  } catch (error) {
    translateError(error)
    return null
  }
}

function parsePage(reply: RawReply): { readonly cursor: string; readonly keys: readonly string[] } {
  const [cursor, keys] = Array.isArray(reply) ? (reply as readonly RawReply[]) : []
  return { cursor: String(cursor ?? '0'), keys: Array.isArray(keys) ? keys.map(String) : [] }
}
