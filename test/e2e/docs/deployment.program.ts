/** The Express recipe as a process of deployment.deep.test.ts. Each message is a tick, which it runs at once. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { runInThisContext } from 'node:vm'
import { Cron } from 'croner'
import express from 'express'
import { connect, isHoldfastError } from '../../../src/index.js'

const [recipe = '', url = '', port = ''] = process.argv.slice(2)
const holdfast = await connect(url)
const app = express()
const server = createServer(app).on('request', (request) => console.log(`accepted ${request.url}`))
const tick = { at: 0 }

const scope = {
  ...{ once, isHoldfastError, tick },
  connect: () => holdfast,
  express: () =>
    Object.assign(app, {
      listen: () => server.listen(Number(port), '127.0.0.1', () => console.log(`ready ${port}`)),
    }),
  Cron: function (pattern: string, run: () => Promise<void>): Cron {
    process.on('message', (at: number) => {
      tick.at = at
      void run().then(() => console.log(`called ${at} ${port}`))
    })
    return new Cron(pattern, { paused: true }, run)
  },
  findUser: (id: string) => ({ id }),
  chargeCustomer: () => sleep(20, 'paid'),
  sendReport: async () => {
    await holdfast.lock('item:1').using(() => console.log(`begun ${tick.at}`))
    await once(holdfast.closing, 'abort')
    await holdfast.lock('item:2').using(() => console.log(`finished ${tick.at}`))
  },
}
const source = recipe.replaceAll(/^import .*/gm, '').replace('every: 3_600_000', 'at: tick.at, attempts: 2')
const run = runInThisContext(`async ({ ${Object.keys(scope).join()} }) => {${source}}`) as (
  variables: typeof scope,
) => Promise<void>
await run(scope)
