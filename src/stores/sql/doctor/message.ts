import { randomUUID } from 'node:crypto'
import { withTimeout } from '../../../util/timeouts.js'
import type { SqlDriver } from '../connections/port.js'
import { LINK_ERRORS, PostgresLink, PROOF_MS, type Tell } from '../notifications/postgres-link.js'

/** How the message is sent. */
export interface Messenger {
  /** Who listens for all waiters. */
  readonly listener: SqlDriver
  /** Sends an empty message over a connection for statements, as a release does. */
  readonly tell: Tell
  readonly limitMs: number
}

/** Listens for a moment, as waiters do, which a message to itself has to prove. Answers whether that arrived; rejects if it cannot listen. */
export async function sendMessage({ listener, tell, limitMs }: Messenger): Promise<boolean> {
  const channel = `hf_${randomUUID().replaceAll('-', '')}`
  const nothing = (): void => undefined
  const link = new PostgresLink(listener, { onMessage: nothing, onDrop: nothing }, tell)
  try {
    await withTimeout(limitMs, link.ready, true)
    await withTimeout(limitMs + PROOF_MS, link.subscribe(channel), true)
    return true
  } catch (error) {
    if (LINK_ERRORS.isRefusal(error)) return false
    throw error
  } finally {
    // A pooler keeps the connection, and what it listens to, for others.
    await withTimeout(limitMs, link.unsubscribe(channel), true).catch(nothing)
    link.close()
  }
}
