// A chat on two servers. A new message replaces the answer that is streaming, and the Stop button ends it, whichever
// server the request reaches. The servers would normally be separate processes.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type Lock } from 'holdfast'

/** Stands in for a language model. It talks until it is stopped. */
async function generate(response: ServerResponse, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    response.write('and ')
    await sleep(20)
  }
}

async function answer(chat: Lock, response: ServerResponse): Promise<void> {
  const { acquired } = await chat.tryUsing({ requestRelease: true, waitTime: 10_000 }, async (lease) => {
    // A newer message arrived while this one was waiting, and may already have been answered.
    if (lease.releaseRequested.aborted) return
    await generate(response, AbortSignal.any([lease.signal, lease.releaseRequested]))
    // The lock is still held: save the partial answer here, and the next one will see it.
    response.write('[stopped]')
  })
  // Usually a newer message got the lock first, and its answer is still running.
  if (!acquired) response.write('[not answered]')
}

async function startServer(): Promise<{ url: string; close(): Promise<void> }> {
  const holdfast = await connect(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
  const server = createServer((request, response) => {
    const [, id = '', action] = (request.url ?? '').split('/')
    const chat = holdfast.lock(`lock:chat:${id}`)
    void (action === 'stop' ? chat.requestRelease() : answer(chat, response)).then(
      () => response.end(),
      () => response.destroy(),
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${String((server.address() as AddressInfo).port)}`,
    async close() {
      // This example has all its responses by now. A real server must drain first: see
      // docs/recipes/http-server.md.
      server.close().closeAllConnections()
      await holdfast.close()
    },
  }
}

const one = await startServer()
const other = await startServer()
const post = (url: string): Promise<Response> => fetch(url, { method: 'POST' })

try {
  const first = await post(`${one.url}/42/message`)
  const second = await post(`${other.url}/42/message`)
  assert.match(await first.text(), /^(and )+\[stopped]$/)
  console.log('a message to the other server replaced the first answer')

  await post(`${one.url}/42/stop`)
  assert.match(await second.text(), /^(and )+\[stopped]$/)
  console.log('the Stop button on the first server ended the second answer')
} finally {
  await Promise.all([one.close(), other.close()])
}
