/** Runs the recipes of docs/recipes/fullstack.md for Next.js and Hono, as written, with their locks in PostgreSQL. */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { build } from 'esbuild'
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { eventually, eventuallySlow } from '../../../support/eventually.ts'
import { freePort } from '../../../support/ports.ts'
import { Application, filesOf, SETUP_TIMEOUT_MS, type Program } from './application.ts'

const NEXT = '../node_modules/next/dist/bin/next'
const SLOW_MS = 120_000

const GUIDE = filesOf('docs/recipes/fullstack.md', [
  'lib/locks.ts',
  'lib/answer.ts',
  'app/api/users/[id]/pay/route.ts',
  'app/api/nightly/route.ts',
  'app/api/chats/[id]/route.ts',
  'hono-app.ts',
])

/** What the guide leaves to its reader. Each function of the shop is a request that a test answers. */
const OWN_FILES = {
  'lib/shop.ts': `
    const call = (path: string, init: RequestInit) => fetch(process.env.SHOP_URL + path, { method: 'POST', ...init })
    export const findUser = async (id: string) => ({ id })
    export const findChat = findUser
    export const chargeCustomer = async (id: string, signal: AbortSignal) => (await call('/charge/' + id, { signal })).text()
    export const sendReport = async (signal: AbortSignal) => (await call('/report', { signal })).text()
    export const saveAnswer = async (id: string, body: string) => (await call('/save/' + id, { body })).text()
    export async function* generate(question: string, signal: AbortSignal) {
      yield* (await call('/generate/' + question, { signal })).body!.pipeThrough(new TextDecoderStream())
    }`,
  'app/api/probe/route.ts': `
    import { locks } from '@/lib/locks'
    const seen = ((globalThis as any).seen ??= { getters: new Set(), instances: new Set() })
    export function POST() {
      const { waiting } = locks().stats()
      return Response.json({ waiting, loads: seen.getters.add(locks).size, instances: seen.instances.add(locks()).size })
    }`,
  // The build would run this handler, and fail for lack of an address, if it did not follow the guide's advice.
  'app/api/status/route.ts': `
    import { connection } from 'next/server'
    import { locks } from '@/lib/locks'
    export async function GET() {
      await connection()
      return Response.json(await locks().lock('status').isLocked())
    }`,
  'hono-server.mjs': `
    import { serve } from '@hono/node-server'
    import { POST } from './app/api/probe/route'
    import { app } from './hono-app'
    import { locks } from './lib/locks'
    app.delete('/chats/:id', (c) => locks().lock('lock:chat:' + c.req.param('id')).requestRelease().then(() => c.body(null, 204)))
    serve({ fetch: app.post('/probe', POST).fetch, hostname: '127.0.0.1', port: Number(process.env.PORT) })`,
  'next.config.mjs': `export default {
    turbopack: { root: import.meta.dirname + '/..' },
    agentRules: false,
    cacheComponents: true, // the build then also runs GET handlers
    experimental: { agentUpgrade: false, cpus: 1 }, // no request for newer versions
  }`,
  'tsconfig.json': JSON.stringify({
    compilerOptions: { strict: true, target: 'esnext', skipLibCheck: true, paths: { '@/*': ['./*'] } },
    include: ['**/*.ts'],
  }),
}

interface ShopCall {
  readonly path: string
  readonly body: string
  readonly response: ServerResponse
}

const calls: ShopCall[] = []
const shop = createServer((request, response) => {
  void text(request).then((body) => calls.push({ path: request.url ?? '', body, response }))
})

/** Waits until the application calls the shop. The call lasts until the test ends its response. */
async function shopCall(path: string): Promise<ShopCall> {
  const position = () => calls.findIndex((call) => call.path === path)
  await eventually(() => position() >= 0, `the application calls ${path}`, SLOW_MS)
  return calls.splice(position(), 1)[0] as ShopCall
}

let app: Application
let postgres: DatabaseServer
let holdfast: Holdfast
let shopUrl: string

interface Server {
  readonly program: Program
  readonly send: (path: string, init?: RequestInit) => Promise<Response>
  readonly probe: () => Promise<{ waiting: number; loads: number; instances: number }>
}

async function startServer(args: readonly string[]): Promise<Server> {
  const PORT = String(await freePort())
  const program = app.start(args, {
    PORT,
    DATABASE_URL: postgres.url,
    SHOP_URL: shopUrl,
    CRON_SECRET: 'secret',
  })
  const send: Server['send'] = (path, init) =>
    fetch(`http://127.0.0.1:${PORT}/api${path}`, { method: 'POST', ...init })
  const probe = async () => (await send('/probe')).json() as ReturnType<Server['probe']>
  const answers = () => probe().then(Boolean, () => false)
  await eventuallySlow(async () => !program.running || answers(), 'the server answers', SLOW_MS)
  expect(program.running, program.output).toBe(true)
  return { program, send, probe }
}

const isLocked = (name: string) => holdfast.lock(name).isLocked()
const untilFree = (name: string) => eventuallySlow(async () => !(await isLocked(name)), `${name} is free`)

/** Asks a question, and returns once the first part of the answer has reached the client. */
async function startChat(server: Server, id: string) {
  const client = new AbortController()
  const pending = server.send(`/chats/${id}`, { body: id, signal: client.signal })
  const { response: model } = await shopCall(`/generate/${id}`)
  model.write('first')
  const reader = (await pending).body?.pipeThrough(new TextDecoderStream()).getReader()
  expect((await reader?.read())?.value).toContain('first')
  const readRest = async (): Promise<string> => {
    const part = await reader?.read()
    return part?.value === undefined ? '' : part.value + (await readRest())
  }
  return { model, readRest, leave: () => client.abort() }
}

/** Expects the answer to be saved under the chat's lock. */
async function expectLockedSave(id: string, answer: string): Promise<void> {
  const { body, response } = await shopCall(`/save/${id}`)
  expect({ body, locked: await isLocked(`lock:chat:${id}`) }).toEqual({ body: answer, locked: true })
  response.end()
}

beforeAll(async () => {
  app = await Application.create()
  for (const [file, code] of Object.entries({ ...GUIDE, ...OWN_FILES })) app.write(file, code)
  // The build has no database and no address. It also type-checks every file.
  await app.run([NEXT, 'build'])
  await build({
    entryPoints: [join(app.folder, 'hono-server.mjs')],
    outfile: join(app.folder, 'hono-bundle.mjs'),
    bundle: true,
    format: 'esm',
    packages: 'external',
  })
  postgres = await startPostgres({ fast: true })
  holdfast = await connect(postgres.url, { table: 'locks.holdfast_locks' })
  const port = await freePort()
  await once(shop.listen(port, '127.0.0.1'), 'listening')
  shopUrl = `http://127.0.0.1:${port}`
  return async () => {
    shop.close().closeAllConnections()
    await holdfast.close({ drain: 0 })
    await postgres.stop()
  }
}, SETUP_TIMEOUT_MS)
afterAll(() => app.remove())

describe.each([
  ['Next.js', [NEXT, 'start', '--hostname', '127.0.0.1']],
  ['Hono', ['hono-bundle.mjs']],
])('two servers with %s', (framework, args) => {
  let one: Server
  let two: Server
  const idOf = (name: string) => `${framework}-${name}`

  beforeAll(async () => {
    one = await startServer(args)
    two = await startServer(args)
    return () => Promise.all([one.program.kill(), two.program.kill()])
  }, SETUP_TIMEOUT_MS)

  test('charge one user at a time, and other users meanwhile', async () => {
    const [anna, ben] = [idOf('anna'), idOf('ben')]
    const first = one.send(`/users/${anna}/pay`)
    const charge = await shopCall(`/charge/${anna}`)
    const other = two.send(`/users/${ben}/pay`)
    ;(await shopCall(`/charge/${ben}`)).response.end('paid')
    expect((await other).status).toBe(200)
    expect((await two.send(`/users/${anna}/pay`)).status).toBe(409)
    charge.response.end('paid')
    expect(await (await first).json()).toBe('paid')
    expect(await isLocked(`lock:user:${anna}`)).toBe(false)
  })

  test('keep a streamed answer locked until it is saved, and release it before the body ends', async () => {
    const id = idOf('complete')
    const chat = await startChat(one, id)
    expect((await two.send(`/chats/${id}`)).status).toBe(409)
    chat.model.end(' last')
    await expectLockedSave(id, 'first last')
    expect(await chat.readRest()).toContain('last')
    expect(await isLocked(`lock:chat:${id}`)).toBe(false)
  })

  test('finish and save the answer under the lock after the client has left', async () => {
    const id = idOf('left')
    const chat = await startChat(one, id)
    chat.leave()
    // While this request waits, the first server notices the disconnect.
    expect((await two.send(`/chats/${id}`)).status).toBe(409)
    chat.model.end(' last')
    await expectLockedSave(id, 'first last')
    await untilFree(`lock:chat:${id}`)
  })

  test('finish the answer of a client that has stopped reading', async () => {
    const id = idOf('stalled')
    const chat = await startChat(one, id)
    const rest = 'x'.repeat(20_000_000) // more than the sockets can buffer
    chat.model.end(rest)
    await expectLockedSave(id, `first${rest}`)
    await untilFree(`lock:chat:${id}`)
    chat.leave()
  })

  test('release the lock of a client that left while it was waiting', async () => {
    const id = idOf('impatient')
    const lease = await holdfast.lock(`lock:chat:${id}`).acquire()
    const client = new AbortController()
    const pending = one.send(`/chats/${id}`, { body: id, signal: client.signal })
    await eventuallySlow(async () => (await one.probe()).waiting === 1, 'the request waits')
    client.abort()
    await expect(pending).rejects.toThrow('aborted')
    await lease.release()
    ;(await shopCall(`/generate/${id}`)).response.end('unread')
    await expectLockedSave(id, 'unread')
    await untilFree(`lock:chat:${id}`)
  })

  test('stop an answer from the other server, and save its beginning', async () => {
    const id = idOf('stopped')
    const chat = await startChat(one, id)
    expect((await two.send(`/chats/${id}`, { method: 'DELETE' })).status).toBe(204)
    await expectLockedSave(id, 'first')
    await chat.readRest()
    expect(await isLocked(`lock:chat:${id}`)).toBe(false)
  })

  test('log a failed answer, end its body and release its lock', async () => {
    const id = idOf('failed')
    const chat = await startChat(one, id)
    chat.model.destroy()
    await Promise.allSettled([chat.readRest()])
    expect(await isLocked(`lock:chat:${id}`)).toBe(false)
    await expect.poll(() => one.program.output).toContain('terminated')
    expect(calls).toEqual([])
  })

  if (framework !== 'Next.js') return

  test('run the nightly job on one of them, and only with the secret', async () => {
    const init = { method: 'GET', headers: { Authorization: 'Bearer secret' } }
    expect((await one.send('/nightly', { method: 'GET' })).status).toBe(401)
    const first = one.send('/nightly', init)
    const report = await shopCall('/report')
    expect(await (await two.send('/nightly', init)).json()).toEqual({ ran: false })
    report.response.end()
    expect(await (await first).json()).toEqual({ ran: true })
  })

  // A serverless platform waits for the same promises before it freezes a function.
  test('wait on SIGTERM for the answer of a client that has left, and for its release', async () => {
    onTestFailed(() => console.log(one.program.output))
    const id = idOf('terminated')
    const chat = await startChat(one, id)
    chat.leave()
    one.program.signal('SIGTERM')
    expect((await two.send(`/chats/${id}`)).status).toBe(409)
    expect(one.program.running).toBe(true)
    chat.model.end(' last')
    await expectLockedSave(id, 'first last')
    await one.program.ended
    expect(await isLocked(`lock:chat:${id}`)).toBe(false)
  })
})

test('next dev keeps one instance while it reloads the getter', { timeout: 3 * SLOW_MS }, async () => {
  const server = await startServer([NEXT, 'dev', '--hostname', '127.0.0.1'])
  for (const edit of [1, 2]) {
    const { loads } = await server.probe()
    app.write('lib/locks.ts', `${GUIDE['lib/locks.ts'] ?? ''}\nconsole.log('edit ${edit}')`)
    await eventuallySlow(async () => (await server.probe()).loads > loads, 'the module is reloaded', SLOW_MS)
  }
  expect((await server.probe()).instances).toBe(1)
})
