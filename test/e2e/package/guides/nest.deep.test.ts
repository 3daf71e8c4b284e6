/** Runs the Nest recipe and both shutdowns of docs/recipes/frameworks.md, as written, in an application with MikroORM on PostgreSQL. */
import { beforeAll, describe, expect, test } from 'vitest'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { eventually } from '../../../support/eventually.ts'
import { readPage } from '../../../support/manual.ts'
import { freePort } from '../../../support/ports.ts'
import { HTTP_SERVER, paste, replaceIn, serviceOf } from '../pasted-code.ts'
import { Application, filesOf, SETUP_TIMEOUT_MS, type Program } from './application.ts'

const SLOW_MS = 120_000

const GUIDE = 'docs/recipes/frameworks.md'

const CONNECT_ORM = `import { MikroORM } from '@mikro-orm/postgresql'
  await app.get(MikroORM).connect()`
const LISTEN = "listen(Number(process.env.PORT), '127.0.0.1', () => console.log('listening'))"

const SHORT_MAIN = `
  import { NestFactory } from '@nestjs/core'
  import { AppModule } from './app.module.js'
  const app = await NestFactory.create(AppModule)
  ${CONNECT_ORM}
  ${readPage(GUIDE).find(/call `(app\.enable\w+\(\))` in `main\.ts`/)}
  await app.${LISTEN}`

const SERVICE_MAIN = paste(
  readPage(GUIDE).block('function runNest'),
  CONNECT_ORM,
  replaceIn(HTTP_SERVER, [
    [/^const server .*/m, ''],
    ['listen(3000)', LISTEN],
  ]),
  replaceIn(serviceOf('runNest'), [[/^const holdfast .*/m, '']]),
)

const ROOT_MODULE = replaceIn(readPage(GUIDE).block('// src/app.module.ts'), [
  ['@Module(', "import { ormModule, TestController } from './test.js'\n$&"],
  // Imported last, the ORM disconnects before any hook but the root module's.
  ['ScheduleModule.forRoot()', '$&, ormModule'],
  ['controllers: [', '$&TestController, '],
])

/** What the guide leaves to its reader. */
const OWN_FILES = {
  // The job and the slow payment last into the shutdown: until SIGUSR2, and until SIGWINCH.
  'src/shop.ts': `
    import { once } from 'node:events'
    import { MikroORM } from '@mikro-orm/postgresql'
    import { Injectable } from '@nestjs/common'
    import { Holdfast, type Lease } from 'holdfast'
    @Injectable()
    export class Shop {
      constructor(private readonly orm: MikroORM, private readonly holdfast: Holdfast) {}
      async findUser(id: string) { return { id: id.replace(/^0+/, '') } }
      async charge(id: string, _lease: Lease) {
        if (id !== 'slow') return
        const mayFinish = once(process, 'SIGWINCH')
        console.log('payment begins')
        await mayFinish
      }
      async sendReport(signal: AbortSignal) {
        const mayFinish = once(process, 'SIGUSR2')
        console.log('job begins')
        await mayFinish
        await new Promise((resolve) => setTimeout(resolve, 500)) // a service that does not wait closes meanwhile
        const wasConnected = await this.orm.isConnected() // a query would connect again
        await this.holdfast.lock('lock:user:3').using({ signal }, () => this.orm.em.fork().execute('SELECT 1'))
        console.log('connected:', wasConnected && await this.orm.isConnected())
      }
    }`,
  'src/short.ts': SHORT_MAIN,
  'src/service.ts': SERVICE_MAIN,
  'src/app.module.ts': ROOT_MODULE,
  'src/test.ts': `
    import { MikroOrmModule } from '@mikro-orm/nestjs'
    import { PostgreSqlDriver } from '@mikro-orm/postgresql'
    import { Controller, Post } from '@nestjs/common'
    import { SchedulerRegistry } from '@nestjs/schedule'
    import { Holdfast } from 'holdfast'
    @Controller()
    export class TestController {
      constructor(private readonly registry: SchedulerRegistry, private readonly holdfast: Holdfast) {
        holdfast.closing.addEventListener('abort', () => console.log('Holdfast closes'))
      }
      @Post('waiting') waiting() { console.log('waiting:', this.holdfast.stats().waiting) }
      @Post('large') large() { return 'a'.repeat(20_000_000) }
      @Post('tick') tick() { this.registry.getCronJobs().forEach((job) => job.fireOnTick()) }
      onApplicationShutdown() { console.log('hooks run') }
    }
    const orm = { driver: PostgreSqlDriver, clientUrl: process.env.DATABASE_URL, discovery: { warnWhenNoEntities: false } }
    export const ormModule = MikroOrmModule.forRoot(orm)`,
  'tsconfig.json': JSON.stringify({
    compilerOptions: {
      strict: true,
      target: 'esnext',
      module: 'nodenext',
      types: ['node'],
      skipLibCheck: true,
      experimentalDecorators: true,
      emitDecoratorMetadata: true,
    },
  }),
}

let app: Application
let holdfast: Holdfast
let server: Program
let port: number
let databaseUrl: string

const untilPrinted = async (text: string): Promise<void> => {
  await eventually(() => server.output.includes(text) || !server.running, `it prints ${text}`, SLOW_MS)
  expect(server.output).toContain(text)
}

async function post(path: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST' })
  await response.text()
  return response.status
}

beforeAll(async () => {
  app = await Application.create()
  return () => app.remove()
}, SETUP_TIMEOUT_MS)
beforeAll(async () => {
  const guide = filesOf(GUIDE, ['src/locks.module.ts', 'src/billing.controller.ts'])
  for (const [file, code] of Object.entries({ ...guide, ...OWN_FILES })) app.write(file, code)
  await app.run(['../node_modules/typescript/bin/tsc'])
  const postgres = await startPostgres({ fast: true })
  databaseUrl = postgres.url
  holdfast = await connect(databaseUrl, { table: 'locks.holdfast_locks' })
  return async () => {
    await holdfast.close()
    await postgres.stop()
  }
}, SETUP_TIMEOUT_MS)

/** Starts a main program for the tests of one group, with no record of the job. */
function serve(main: string): void {
  beforeAll(async () => {
    await holdfast.resetJob('report')
    port = await freePort()
    server = app.start([main], { PORT: String(port), DATABASE_URL: databaseUrl })
    return () => server.kill()
  }, SETUP_TIMEOUT_MS)
  beforeAll(() => untilPrinted('listening'), SETUP_TIMEOUT_MS)
}

/** Starts the job, a slow payment and a payment that waits. `finishPayments` lets both end, and returns their statuses. */
async function startWork(): Promise<{ finishPayments: () => Promise<number[]> }> {
  await post('/tick')
  await untilPrinted('job begins')
  const payment = post('/users/slow/pay')
  await untilPrinted('payment begins')
  const blocker = await holdfast.lock('lock:user:2').acquire()
  const waiting = post('/users/2/pay')
  await eventually(() => post('/waiting').then(() => server.output.includes('waiting: 1')), 'a payment waits')
  return {
    async finishPayments() {
      await blocker.release()
      server.signal('SIGWINCH')
      return [await payment, await waiting]
    },
  }
}

async function terminate(): Promise<void> {
  server.signal('SIGTERM')
  await eventually(
    () =>
      post('/waiting').then(
        () => false,
        () => true,
      ),
    'the server refuses requests',
  )
}

describe("with the root module's shutdown hook", () => {
  serve('src/short.js')

  test('a busy user gets 409, while another pays', async () => {
    await using _lease = await holdfast.lock('lock:user:1').acquire()
    expect(await Promise.all([post('/users/01/pay'), post('/users/2/pay')])).toEqual([409, 201])
  })

  test('on SIGTERM, payments finish, and a job can still take locks and use its database', async () => {
    const { finishPayments } = await startWork()
    await terminate()
    expect(await finishPayments()).toEqual([201, 201])
    await untilPrinted('Holdfast closes')
    server.signal('SIGUSR2')
    await server.ended
    expect(server.output).toContain('connected: true')
    expect(await holdfast.jobs()).toMatchObject([{ name: 'report', outcome: 'succeeded' }])
    expect(await holdfast.lock('report').isLocked()).toBe(false)
  })
})

describe('as a part of the service', () => {
  serve('src/service.js')

  test('on SIGTERM, payments and downloads finish, and a job can still take locks and use its database', async () => {
    const { finishPayments } = await startWork()
    const large = await fetch(`http://127.0.0.1:${port}/large`, { method: 'POST' })
    await terminate()
    expect(await finishPayments()).toEqual([201, 201])
    expect((await large.text()).length).toBe(20_000_000)
    server.signal('SIGUSR2')
    await server.ended
    expect(server.output).toMatch(/connected: true.*hooks run/s)
    expect(server.succeeded, server.output).toBe(true)
    expect(await holdfast.jobs()).toMatchObject([{ name: 'report', outcome: 'succeeded' }])
  })
})
