import { onClientEvents } from '../shared/client-events.ts'
import type { IoredisClient } from './client.ts'
import { buildCommand } from './light-command.ts'

const CLOSE_EVENTS = ['close']

/**
 * Sends a command and prevents ioredis from resending it after a reconnect. ioredis resends all unanswered
 * commands and cannot cancel one, so this function rewrites the command to a harmless PING when the
 * connection closes.
 */
export function sendOnce(client: IoredisClient, [name = '', ...args]: readonly string[]): Promise<unknown> {
  const command = buildCommand(client, [name, ...args])
  if (command === undefined) return client.call(name, ...args)
  return new Promise((resolve, reject) => {
    const stopListening = onClientEvents(client, CLOSE_EVENTS, () => {
      stopListening()
      Object.assign(command, { name: 'ping', args: [] })
      reject(new Error(`The connection closed before the reply to ${name}`))
    })
    client.sendCommand(command).finally(stopListening).then(resolve, reject)
  })
}
