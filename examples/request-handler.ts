// An HTTP handler that waits at most 3 s for a lock, and stops waiting if the client disconnects. Each kind of
// failure maps to its own status code.
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast, HoldfastError } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis)

const HTTP_STATUS_BY_ERROR_CODE: Readonly<Record<string, number>> = {
  HOLDFAST_WAIT_TIMEOUT: 409,
  HOLDFAST_UNAVAILABLE: 503,
  HOLDFAST_REPLICATION: 503,
  HOLDFAST_QUORUM: 503,
  HOLDFAST_CLOSED: 503,
}

async function pay(request: IncomingMessage, response: ServerResponse): Promise<void> {
  request.resume()
  await once(request, 'end')
  const disconnectController = new AbortController()
  // Listen on the response: the request emits `close` as soon as its body has been read.
  response.on('close', () => {
    if (!response.writableEnded) disconnectController.abort()
  })
  try {
    await holdfast
      .lock('lock:payment:order-42')
      .using({ waitTime: 3_000, signal: disconnectController.signal }, () => sleep(4_000))
    response.writeHead(200).end('paid')
  } catch (error) {
    const status = error instanceof HoldfastError ? HTTP_STATUS_BY_ERROR_CODE[error.code] : undefined
    // Do not send the message, which can name the holder's host and pid.
    response.writeHead(status ?? 500).end()
  }
}

const server = createServer((request, response) => void pay(request, response))
await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
const { port } = server.address() as AddressInfo

const request = async (): Promise<number> =>
  (await fetch(`http://127.0.0.1:${String(port)}/pay`, { method: 'POST', body: 'order 42' })).status
try {
  const responses = (await Promise.all([request(), request()])).sort()
  console.log(`two requests for one order at once: ${responses.join(' and ')}`)
  if (responses.join() !== '200,409') throw new Error('One payment and one refusal were expected')
} finally {
  // This example has all its responses by now. A real server must drain first: see
  // docs/recipes/http-server.md.
  server.close().closeAllConnections()
  await holdfast.close()
  redis.disconnect()
}
