/**
 * A child process of service.deep.test.ts: the reader's own functions around the manual's code. All processes append
 * their work to one journal in the working directory.
 *
 * After the message `hold KIND`, work of that kind pauses until the shutdown has begun. After `hang KIND`, it never ends.
 */
import { subscribe } from 'node:diagnostics_channel'
import { appendFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast } from '../../../src/index.ts'

/** The service's instance, which the test makes global. */
declare const holdfast: Holdfast

const [serviceUrl = '', queueUrl = '', ...initialOrders] = process.argv.slice(2)
const orders = new Set(initialOrders)
const record = (event: string, name = ''): void =>
  appendFileSync('journal', `${process.pid} ${event} ${name}\n`)
const signalled = new Promise((resolve) => process.once('SIGTERM', resolve).once('SIGINT', resolve))

/** Works, and then takes a further lock. A name begins with its kind. */
async function work(name: string): Promise<void> {
  const [kind] = name.split(':')
  record('begin', name)
  if (orders.has(`hang ${kind}`) || orders.has(`hold ${kind}`)) {
    record('paused', kind)
    await (orders.has(`hang ${kind}`) ? new Promise(() => {}) : signalled)
    await sleep(300) // a service that does not wait for this work closes meanwhile
  }
  await sleep(30)
  // Close must come last even for the work that `finish` would let continue.
  holdfast.closing.throwIfAborted()
  await holdfast.lock(`lock:further:${name}`).using(() => sleep(5))
  record('end', name)
}

/** Works until the signal aborts, and then throws an AbortError, as most consumers do. */
async function workUntil(name: string, signal: AbortSignal): Promise<void> {
  record('begin', `owner:${name}`)
  try {
    for (;;) await work(name).then(() => sleep(300, undefined, { signal }))
  } finally {
    record('end', `owner:${name}`)
  }
}

Object.assign(globalThis, {
  connection: { url: queueUrl },
  runMigrations: () => work('migration'),
  findUser: (id: string) => ({ id }),
  chargeCustomer: ({ id }: { id: string }) => work(`charge:${id}`).then(() => 'paid'),
  isHandled: (id: string) => readFileSync('journal', 'utf8').includes(` handled ${id}\n`),
  markHandled: (id: string) => record('handled', id),
  fulfil: (id: string) => work(`webhook:${id}`),
  loadTokens: (): unknown => JSON.parse(readFileSync('tokens', 'utf8')),
  async requestTokens(refresh: string) {
    record('refreshed', refresh)
    await work('oauth')
    // The token has already expired, so that every request refreshes.
    return { access: 'access', refresh: String(Number(refresh) + 1), expiresAt: 0 }
  },
  replaceTokens(_accountId: number, _used: string, tokens: object) {
    writeFileSync('tokens.new', JSON.stringify(tokens))
    renameSync('tokens.new', 'tokens')
  },
  runExport: () => work(`export:${process.pid}`),
  sendInvoices: () => work('cron'),
  sendReport: () => work('queue'),
  consume: (partition: number, signal: AbortSignal) => workUntil(`partition:${partition}`, signal),
  createWorker() {
    const stopping = new AbortController()
    let running: Promise<void>
    return {
      start: () => void (running = workUntil('singleton', stopping.signal)),
      async stop() {
        stopping.abort()
        await running.catch((error: unknown) => {
          if ((error as Error).name !== 'AbortError') throw error
        })
      },
    }
  },
})

subscribe('http.server.request.start', (event) =>
  record('accepted', (event as { request: IncomingMessage }).request.url),
)
subscribe('holdfast:acquire:wait', (event) => record('waits', (event as { lock: string }).lock))
process.on('message', (order: string) => orders.add(order))
process.on('disconnect', () => process.exit())
await import(serviceUrl)
