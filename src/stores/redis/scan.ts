import { bounded, failed } from './errors.js'
import type { ClientPort, RawReply } from './clients/adapter.js'

/** How many keys a server scans in one step. That takes a millisecond, in which it serves nobody else. */
const STEP = '1000'

/**
 * The keys of all primaries that fit a pattern, a page at a time. Whatever is there all the time comes, and may come twice; of what is
 * made or removed meanwhile nothing is sure. Rejects with `EngineError` only.
 */
export async function* scan(
  port: ClientPort,
  pattern: string,
  limitMs: number,
): AsyncGenerator<readonly string[], void, undefined> {
  // A client may look its cluster's servers up with the first command only.
  if (port.cluster) await asked(port.ask(['PING']), limitMs)
  for (const address of port.primaries()) {
    let cursor = '0'
    do {
      const command = ['SCAN', cursor, 'MATCH', pattern, 'COUNT', STEP]
      const page = pageIn(await asked(port.askAt(address, command), limitMs))
      cursor = page.cursor
      yield page.keys
    } while (cursor !== '0')
  }
}

async function asked(asking: Promise<RawReply>, limitMs: number): Promise<RawReply> {
  try {
    return await bounded(limitMs, asking)
  } catch (error) {
    failed(error)
    return null
  }
}

function pageIn(reply: RawReply): { readonly cursor: string; readonly keys: readonly string[] } {
  const [cursor, keys] = Array.isArray(reply) ? (reply as readonly RawReply[]) : []
  return { cursor: String(cursor ?? '0'), keys: Array.isArray(keys) ? keys.map(String) : [] }
}
