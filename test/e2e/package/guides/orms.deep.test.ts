/** Runs the code of docs/recipes/orms.md, as written, with each ORM. The programs in orms/ call it, and print what happened. */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { beforeAll, describe, expect, test } from 'vitest'
import { connect } from '../../../../src/index.ts'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.ts'
import { startMariadb } from '../../../support/databases/mysql.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { readPage } from '../../../support/manual.ts'
import { Application, SETUP_TIMEOUT_MS } from './application.ts'

type Dialect = 'postgres' | 'mysql'

const ormsPage = readPage('docs/recipes/orms.md')
const deposit = ormsPage.block('prisma.$transaction')
const prisma = ormsPage.block('Prisma.TransactionClient')
const drizzle = ormsPage.block("from 'drizzle-orm'")
const kysely = ormsPage.block("from 'kysely'")
const knex = ormsPage.block("from 'knex'")
const mikro = ormsPage.block("from '@mikro-orm/")
const fenced = ormsPage.block('new SqlGuard')
const migrationsPage = readPage('docs/recipes/migrations.md')
const recipe = migrationsPage.block('function migrateUnderLock')
const script = migrationsPage.block('await migrateUnderLock()')
const migrate = migrationsPage.block('knex.migrate')
const IMPORTS = `
  import { accounts, db, knex, kysely, prisma } from './database.mjs'
  import { Account, computeInterest, holdfast } from './shared.mjs'`

const forEachOrm = (value: unknown) => ({
  Prisma: value,
  Drizzle: value,
  Kysely: value,
  Knex: value,
  MikroORM: value,
})

const startupWith = (calls: readonly string[]): string =>
  (recipe + script)
    .replace(/^declare const .*/m, '')
    .replace(/^declare .*/m, `async function runMigrations() {${calls.join('\n')}\n}`)
    .replace(/'postgres:[^']*'/, "process.env.DATABASE_URL ?? ''")

async function writeProject(app: Application, dialect: Dialect): Promise<void> {
  cpSync(join(import.meta.dirname, 'orms'), app.folder, { recursive: true })
  app.write('database.mjs', `export * from './${dialect}.mjs'`)
  // The page's comment asks for this change.
  const guarded = dialect === 'mysql' ? fenced.replace("_fence' }", "_fence', dialect: 'mysql' }") : fenced
  const files = {
    'prisma.ts': [deposit, prisma, guarded],
    'drizzle.ts': [drizzle],
    'kysely.ts': [kysely],
    'knex.ts': [knex],
    'mikro.ts': [mikro],
  }
  for (const [file, parts] of Object.entries(files)) app.write(file, [IMPORTS, ...parts].join('\n'))
  const [migrateImport, ...calls] = migrate.split('\n')
  app.write(
    'migrate.ts',
    `import { db, knex } from './database.mjs'
    import { migrator } from './migrator.mjs'
    ${migrateImport}
    ${startupWith(calls)}`,
  )
  app.write(
    'schema.prisma',
    `generator client {
      provider = "prisma-client"
      output = "generated"
      importFileExtension = "ts"
    }
    datasource db {
      provider = "${dialect === 'mysql' ? 'mysql' : 'postgresql'}"
    }
    model Account {
      id Int @id
      balance Int
      @@map("accounts")
    }`,
  )
  // `generate` needs no schema engine, but would download one unless this variable names a file.
  await app.run(['../node_modules/prisma/build/index.js', 'generate'], {
    PRISMA_SCHEMA_ENGINE_BINARY: '/usr/bin/false',
  })
}

describe.each(['postgres', 'mysql'] as const)('with the dialect %s', (dialect) => {
  let app: Application
  let url: string
  let results: Readonly<Record<string, unknown>>

  beforeAll(async () => {
    const server = await (dialect === 'mysql' ? startMariadb : startPostgres)({ fast: true })
    url = server.url
    return () => server.stop()
  }, SETUP_TIMEOUT_MS)
  beforeAll(async () => {
    app = await Application.create()
    return () => app.remove()
  }, SETUP_TIMEOUT_MS)
  beforeAll(async () => {
    await writeProject(app, dialect)
    const output = await app.run(['transactions.mjs', dialect], { DATABASE_URL: url })
    results = JSON.parse(output) as typeof results
  }, SETUP_TIMEOUT_MS)

  test('concurrent deposits all arrive', () => {
    expect(results['deposits']).toEqual(forEachOrm(140))
  })

  test('a deposit whose lock is lost rolls back', () => {
    expect(results['lostLock']).toEqual(forEachOrm({ outcome: 'HOLDFAST_LEASE_LOST', balance: 100 }))
  })

  test('a lock inside the transaction loses one of two deposits', () => {
    expect(results['wrongOrder']).toBe(110)
  })

  test('SqlGuard refuses a stale token, and a check outside a transaction', () => {
    expect(results['guard']).toEqual(
      forEachOrm({
        stored: 2,
        current: 'ok',
        stale: 'HOLDFAST_STALE_TOKEN',
        outsideTransaction: expect.stringContaining('no transaction is open') as unknown,
      }),
    )
  })

  test('the fenced example writes, unless a newer holder has sealed meanwhile', () => {
    expect(results['interest']).toEqual({ stale: 'HOLDFAST_STALE_TOKEN', balance: 110 })
  })

  if (dialect === 'mysql')
    test("after a crash in a schema change, Knex migrates again only after the page's remedy", async () => {
      const env = { DATABASE_URL: url.replace(/^mariadb/, 'mysql') }
      app.write('knexfile.js', "export default { client: 'mysql2', connection: process.env.DATABASE_URL }")
      app.write(
        'migrations/first.js',
        `export async function up(knex) {
          await knex.raw('CREATE TABLE orders (id int)')
          if (process.env.CRASH) process.kill(process.pid, 'SIGKILL')
          await knex.raw('ALTER TABLE orders ADD total int')
        }
        export function down() {}`,
      )
      app.write(
        'replica.ts',
        `import createKnex from 'knex'
        import config from './knexfile.js'
        const knex = createKnex(config)
        ${startupWith([migrationsPage.find(/^await knex.*/m)])}
        await knex.destroy()`,
      )
      await app.start(['replica.ts'], { ...env, CRASH: '1' }).ended
      // This saves the wait for the lease to expire.
      await using holdfast = await connect(url, { table: 'locks.holdfast_locks', commandTimeout: 20_000 })
      await holdfast.lock('lock:migrate').forceRelease()
      await MYSQL_CLIENTS.mysql2(env.DATABASE_URL, 'DROP TABLE orders')
      await expect(app.run(['replica.ts'], env)).rejects.toThrow('Migration table is already locked')

      const command = migrationsPage.find(/`knex (migrate:\w+)`/)
      await app.run(['../node_modules/knex/bin/cli.js', command], env)
      await app.run(['replica.ts'], env)
      expect(await MYSQL_CLIENTS.mysql2(env.DATABASE_URL, 'SELECT total FROM orders')).toEqual([])
    })

  if (dialect !== 'postgres') return

  async function runOnEmptyDatabase(database: string, args: readonly string[]): Promise<unknown> {
    const pool = new pg.Pool({ connectionString: url })
    await pool.query(`CREATE DATABASE ${database}`).finally(() => pool.end())
    return JSON.parse(await app.run(args, { DATABASE_URL: new URL(database, url).href }))
  }

  test('every code block type-checks', async () => {
    // TypeORM and Sequelize are not installed, and the page does not call them tested.
    const blocks = ormsPage.blocks('ts').filter((code) => !/from '(typeorm|sequelize)'/.test(code))
    expect(new Set(blocks)).toEqual(new Set([deposit, prisma, drizzle, kysely, knex, mikro, fenced]))
    const compilerOptions = {
      strict: true,
      target: 'esnext',
      module: 'nodenext',
      types: ['node'],
      allowJs: true,
      allowImportingTsExtensions: true,
      skipLibCheck: true,
      noEmit: true,
    }
    app.write('tsconfig.json', JSON.stringify({ compilerOptions, include: ['*.ts'] }))
    expect(await app.run(['../node_modules/typescript/bin/tsc'])).toBe('')
  })

  test('replicas that start together migrate in turn with Drizzle, Knex and Kysely', async () => {
    const slowly = (table: string) => `CREATE TABLE ${table} AS SELECT 1 FROM pg_sleep(0.2)`
    app.write('drizzle/meta/_journal.json', JSON.stringify({ entries: [{ tag: 'first', when: 1 }] }))
    app.write('drizzle/first.sql', slowly('by_drizzle'))
    app.write(
      'migrations/first.js',
      `export const up = (knex) => knex.raw('${slowly('by_knex')}'), down = () => {}`,
    )
    expect(await runOnEmptyDatabase('replicas', ['migrations.mjs'])).toEqual([
      'by_drizzle',
      'by_knex',
      'by_kysely',
    ])
  })

  test("MikroORM drops the lock table in a schema of its own, unless it has the page's setting", async () => {
    const option = ormsPage.find(/`schemaGenerator: \{ (\w+):/)
    const schema = ormsPage.find(/`schemaGenerator: \{ \w+: \['(\w+)'\] \}`/)
    const update = (database: string, setting: object) =>
      runOnEmptyDatabase(database, ['mikro-migrate.mjs', JSON.stringify(setting)])
    expect(await update('seen', {})).toMatch(/drop table .*holdfast_locks/)
    const statements = await update('ignored', { [option]: [schema] })
    expect(statements).toContain('create table "accounts"')
    expect(statements).not.toContain('drop')
  })

  test("Prisma's migrations accept the lock table in a schema of its own", async () => {
    expect(await runOnEmptyDatabase('apart', ['prisma-migrate.mjs', 'locks.holdfast_locks'])).toEqual({
      deploy: { appliedMigrationNames: ['0_init'] },
      dev: { tag: 'createMigration' },
    })
  })

  test("Prisma's migrations refuse the default table, and demand a reset", async () => {
    expect(await runOnEmptyDatabase('together', ['prisma-migrate.mjs', 'holdfast_locks'])).toEqual({
      deploy: { error: 'P3005' },
      dev: { tag: 'reset', reason: expect.stringMatching(/Added tables\s+- holdfast_locks/) as unknown },
    })
  })
})
