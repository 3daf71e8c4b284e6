import type { RawReply, ServerConnection } from '../adapter.ts'
import { SetupError, toAdapterError } from '../errors.ts'
import { normalise } from '../replies.ts'

export const CLIENT_INFO: readonly string[] = ['CLIENT', 'INFO']

/** Sends a command, and resolves to its decoded reply. */
type Send = (command: readonly string[]) => Promise<RawReply>

/**
 * Compares the databases of a client and of a connection that has copied its options. If they differed, grants would
 * go to one and releases to the other. Passes if the server or its ACL hides the database.
 *
 * @throws SetupError, which names `option` as the remedy
 */
export async function requireSameDatabase(
  client: Send,
  copy: ServerConnection,
  option: string,
): Promise<void> {
  // The copy goes first, so that a proxy which hangs up at CLIENT spares the application's connection.
  const copied = await copy
    .command(CLIENT_INFO)
    .then(normalise)
    .then(databaseIn, (error: unknown) => {
      // A proxy's refusal may have no error code, so only a lost connection or a busy server is tried again.
      const { kind } = toAdapterError({ error, sameConnection: false, cluster: false })
      if (!copy.isOpen || kind === 'unavailable') throw error
      return undefined
    })
  if (copied === undefined) return
  const selected = databaseIn(await client(CLIENT_INFO))
  if (selected !== undefined && selected !== copied)
    throw new SetupError(
      `The client has selected database ${selected}, but Holdfast's extra connections copy its options and so use database ${copied}. Instead of calling select(), create the client with \`${option}: ${selected}\``,
    )
}

function databaseIn(clientInfo: RawReply): string | undefined {
  return / db=(\d+)/.exec(String(clientInfo))?.[1]
}
