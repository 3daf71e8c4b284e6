/** Runs the Express routes of docs/shutdown.md and docs/recipes/frameworks.md, as written, in a real application. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { runInThisContext } from 'node:vm'
import { transformSync } from 'esbuild'
import express, { type RequestHandler } from 'express'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { ClosedError, connect, isHoldfastError, ManualClock, type Holdfast } from '../../../src/index.ts'
import { Gate } from '../../contract/concurrency.ts'
import { readPage } from '../../support/manual.ts'

const wrapper = readPage('docs/recipes/frameworks.md').block('const underLock')
// The second recipe adds a route to the first, before its error handler.
const source = readPage('docs/shutdown.md')
  .block('express()')
  .replaceAll(/^import .*/gm, '')
  .replace('app.use(', `${wrapper}$&`)

const clock = new ManualClock()
let holdfast: Holdfast
let server: Server
/** A log of when each request handler begins and ends. */
const events: string[] = []
let gate = new Gate()

async function work(id: string): Promise<string> {
  events.push(`begin ${id}`)
  await gate.opened
  events.push(`end ${id}`)
  if (id.startsWith('HOLDFAST_')) throw Object.assign(new ClosedError(), { code: id })
  if (id === 'bad') throw new Error('it cannot be paid')
  return `${id} is paid`
}

/** Like a database, accepts a number with leading zeros. */
const findRow = (id: string) => ({ id: id.replace(/^0+/, '') })

const payHandler: RequestHandler = async ({ params }, response) => {
  response.json(await work(findRow(String(params['id'])).id))
}

beforeAll(async () => {
  holdfast = await connect('memory:', { clock })
  const app = express()
  server = createServer(app).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const scope = {
    holdfast,
    isHoldfastError,
    express: () => app,
    chargeCustomer: ({ id }: { id: string }) => work(id),
    pay: payHandler,
    findUser: findRow,
    findOrder: findRow,
  }
  const { code } = transformSync(source, { loader: 'ts' })
  const run = runInThisContext(`({ ${Object.keys(scope).join()} }) => {${code}}`) as (
    variables: typeof scope,
  ) => void
  run(scope)
  app.use(((error: Error, _request, response, next) => {
    if (response.headersSent) next(error)
    else response.status(500).send(error.message)
  }) satisfies express.ErrorRequestHandler)
})
beforeEach(() => {
  events.length = 0
  gate = new Gate()
})
afterAll(() => {
  server.close().closeAllConnections()
  return holdfast.close()
})

async function post(path: string): Promise<string> {
  const { port } = server.address() as AddressInfo
  const response = await fetch(`http://127.0.0.1:${String(port)}${path}`, { method: 'POST' })
  return `${String(response.status)} ${await response.text()}`
}

describe.each([
  ['user', '/users/:id/charge'],
  ['order', '/orders/:id/pay'],
])('the recipe with a lock per %s', (kind, route) => {
  const pay = (id: string): Promise<string> => post(route.replace(':id', id))

  test('serialises requests for one id, however it is spelled, without blocking other ids', async () => {
    const answers = Promise.all([pay('1'), pay('01'), pay('2')])
    await expect.poll(() => holdfast.stats()).toMatchObject({ held: 2, waiting: 1 })
    expect([...events].sort()).toEqual(['begin 1', 'begin 2'])
    gate.open()
    expect(await answers).toEqual(['200 "1 is paid"', '200 "1 is paid"', '200 "2 is paid"'])
    expect(events.filter((event) => event.endsWith('1'))).toEqual(['begin 1', 'end 1', 'begin 1', 'end 1'])
  })

  test('passes a thrown error to the error handler and releases the lock', async () => {
    gate.open()
    expect(await pay('bad')).toBe('500 it cannot be paid')
    expect(holdfast.stats().held).toBe(0)
  })

  test('answers a busy lock with 409, and does not name the holder', async () => {
    await using _lease = await holdfast.lock(`lock:${kind}:3`).acquire()
    const answer = pay('3')
    await expect.poll(() => holdfast.stats().waiting).toBe(1)
    await clock.advance(5_000)
    expect(await answer).toBe('409 Busy, try again')
  })
})

test.each(['UNAVAILABLE', 'REPLICATION', 'QUORUM', 'CLOSED'])(
  'answers HOLDFAST_%s with 503',
  async (code) => {
    gate.open()
    expect(await post(`/users/HOLDFAST_${code}/charge`)).toBe('503 Try again later')
  },
)
