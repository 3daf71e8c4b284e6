/** Runs the Nest recipe of docs/recipes/frameworks.md, as written, in an application with MikroORM on PostgreSQL. */
import { beforeAll, expect, test } from 'vitest'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { eventually } from '../../../support/eventually.ts'
import { readPage } from '../../../support/manual.ts'
import { freePort } from '../../../support/ports.ts'
import { HTTP_SERVER, paste, replaceIn, serviceOf } from '../pasted-code.ts'
import { Application, filesOf, SETUP_TIMEOUT_MS, type Program } from './application.ts'

const SLOW_MS = 120_000

const MAIN = paste(
  readPage('docs/recipes/frameworks.md').block('function runNest'),
  `import { MikroORM } from '@mikro-orm/postgresql'
  await app.get(MikroORM).connect()`,
  replaceIn(HTTP_SERVER, [
    [/^const server .*/m, ''],
    ['listen(3000)', "listen(Number(process.env.PORT), '127.0.0.1', () => console.log('listening'))"],
  ]),
  replaceIn(serviceOf('runNest'), [[/^const holdfast .*/m, '']]),
)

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
        await this.holdfast.lock('lock:user:3').using({ signal }, () => this.orm.em.fork().execute('SELECT 1'))
        console.log('connected:', await this.orm.isConnected())
      }
    }`,
  'src/main.ts': MAIN,
  'src/app.module.ts': `
    import { MikroOrmModule } from '@mikro-orm/nestjs'
    import { PostgreSqlDriver } from '@mikro-orm/postgresql'
    import { Controller, Module, Post } from '@nestjs/common'
    import { ScheduleModule, SchedulerRegistry } from '@nestjs/schedule'
    import { Holdfast } from 'holdfast'
    import { BillingController } from './billing.controller.js'
    import { LocksModule } from './locks.module.js'
    import { Shop } from './shop.js'
    @Controller()
    class TestController {
      constructor(private readonly registry: SchedulerRegistry, private readonly holdfast: Holdfast) {}
      @Post('waiting') waiting() { console.log('waiting:', this.holdfast.stats().waiting) }
      @Post('large') large() { return 'a'.repeat(20_000_000) }
      @Post('tick') tick() { this.registry.getCronJobs().forEach((job) => job.fireOnTick()) }
    }
    const orm = { driver: PostgreSqlDriver, clientUrl: process.env.DATABASE_URL, discovery: { warnWhenNoEntities: false } }
    @Module({
      imports: [LocksModule, MikroOrmModule.forRoot(orm), ScheduleModule.forRoot()],
      controllers: [BillingController, TestController],
      providers: [Shop],
    })
    export class AppModule {
      onApplicationShutdown() { console.log('hooks run') }
    }`,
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
  const guide = filesOf('docs/recipes/frameworks.md', ['src/locks.module.ts', 'src/billing.controller.ts'])
  for (const [file, code] of Object.entries({ ...guide, ...OWN_FILES })) app.write(file, code)
  await app.run(['../node_modules/typescript/bin/tsc'])
  const postgres = await startPostgres({ fast: true })
  holdfast = await connect(postgres.url, { table: 'locks.holdfast_locks' })
  port = await freePort()
  server = app.start(['src/main.js'], { PORT: String(port), DATABASE_URL: postgres.url })
  return async () => {
    await server.kill()
    await holdfast.close()
    await postgres.stop()
  }
}, SETUP_TIMEOUT_MS)
beforeAll(() => untilPrinted('listening'), SETUP_TIMEOUT_MS)

test('a busy user gets 409, while another pays', async () => {
  await using _lease = await holdfast.lock('lock:user:1').acquire()
  expect(await Promise.all([post('/users/01/pay'), post('/users/2/pay')])).toEqual([409, 201])
})

test('on SIGTERM, payments and downloads finish, and a job can still take locks and use its database', async () => {
  await post('/tick')
  await untilPrinted('job begins')
  const payment = post('/users/slow/pay')
  await untilPrinted('payment begins')
  const blocker = await holdfast.lock('lock:user:2').acquire()
  const waiting = post('/users/2/pay')
  await eventually(() => post('/waiting').then(() => server.output.includes('waiting: 1')), 'a payment waits')
  const large = await fetch(`http://127.0.0.1:${port}/large`, { method: 'POST' })
  server.signal('SIGTERM')
  await eventually(
    () =>
      post('/waiting').then(
        () => false,
        () => true,
      ),
    'the server refuses requests',
  )
  await blocker.release()
  server.signal('SIGWINCH')
  expect([await payment, await waiting]).toEqual([201, 201])
  expect((await large.text()).length).toBe(20_000_000)
  server.signal('SIGUSR2')
  await server.ended
  expect(server.output).toMatch(/connected: true.*hooks run/s)
  expect(server.succeeded, server.output).toBe(true)
  expect(await holdfast.jobs()).toMatchObject([{ name: 'report', outcome: 'succeeded' }])
})
