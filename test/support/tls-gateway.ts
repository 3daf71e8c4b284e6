import { once } from 'node:events'
import { connect, type AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { createServer } from 'node:tls'
import { onTestFinished } from 'vitest'
import type { Certificates } from './access.ts'

/**
 * Puts a TLS gateway in front of an unencrypted server until the test ends, and returns its port. Like an ingress, it
 * routes by the server name (SNI), and closes a connection that does not ask for `localhost`.
 */
export async function startTlsGateway(targetPort: number, { key, cert }: Certificates): Promise<number> {
  const gateway = createServer({ key, cert }, (socket) => {
    if (Reflect.get(socket, 'servername') !== 'localhost') socket.destroy()
    else pipeline(socket, connect(targetPort, '127.0.0.1'), socket, () => undefined)
  })
  await once(gateway.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void gateway.close())
  return (gateway.address() as AddressInfo).port
}
