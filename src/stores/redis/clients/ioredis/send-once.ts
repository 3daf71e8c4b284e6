import { onLinkChange } from '../shared/client-events.js'
import type { IoredisClient } from './client.js'
import { commandOf } from './light-command.js'

const CLOSES = ['close']

/**
 * Sends a command that is not repeated after a reconnect. ioredis resends whatever was in flight and has no way to
 * withdraw a command, so the command is turned into a PING when the connection closes.
 */
export function callOnce(client: IoredisClient, [name = '', ...args]: readonly string[]): Promise<unknown> {
  const command = commandOf(client, name, args)
  if (command === undefined) return client.call(name, ...args)
  return new Promise((resolve, reject) => {
    const stop = onLinkChange(client, CLOSES, () => {
      stop()
      Object.assign(command, { name: 'ping', args: [] })
      reject(new Error(`The connection closed before the reply to ${name}`))
    })
    client.sendCommand(command).finally(stop).then(resolve, reject)
  })
}
