import type { PgModule } from './pg.ts'

/** The part of pg's protocol-level connection that Holdfast uses. It emits an event for each server message. */
interface PgProtocolConnection {
  on(event: string, listener: (message: { readonly mechanisms?: readonly string[] }) => void): unknown
  emit(event: 'error', error: Error): unknown
  readonly stream: { destroy(): void }
}

const PG_TOO_OLD = 'channel_binding=require needs pg 8.14 or newer'
const NO_CHANNEL_BINDING_MESSAGE =
  'channel_binding=require, but the server does not authenticate with SCRAM-SHA-256-PLUS'

/**
 * Returns a client class that enforces `channel_binding=require`. pg's `enableChannelBinding` only prefers channel
 * binding, so an impostor server could ask for the password, or accept the login without one.
 */
export function withRequiredChannelBinding(Client: PgModule['Client']): PgModule['Client'] {
  return class extends Client {
    constructor(settings: object) {
      super(settings)
      if (Reflect.get(this, 'enableChannelBinding') !== true) throw new TypeError(PG_TOO_OLD)
      enforceChannelBinding(this.connection as unknown as PgProtocolConnection)
    }
  }
}

/** Rejects any login without channel binding. The listeners added here run before those that pg adds on connect. */
function enforceChannelBinding(connection: PgProtocolConnection): void {
  let isChannelBound = false
  const refuseLogin = (): void => {
    connection.stream.destroy()
    // Report a TypeError, because the connection pool does not retry after that type of error.
    connection.emit('error', new TypeError(NO_CHANNEL_BINDING_MESSAGE))
  }
  connection.on('authenticationCleartextPassword', refuseLogin)
  connection.on('authenticationMD5Password', refuseLogin)
  connection.on('authenticationSASL', ({ mechanisms = [] }) => {
    if (!mechanisms.includes('SCRAM-SHA-256-PLUS')) refuseLogin()
  })
  // pg checks the server's signature in this message, and fails if it is wrong.
  connection.on('authenticationSASLFinal', () => (isChannelBound = true))
  connection.on('readyForQuery', () => {
    if (!isChannelBound) refuseLogin()
  })
}
