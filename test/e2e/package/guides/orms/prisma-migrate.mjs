// Prints what `prisma migrate deploy` does under a lock in the table that the argument names, and what `migrate dev` then
// decides. These commands download their engine from Prisma's own server, so this calls its WebAssembly build from npm.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { PrismaPg } from '@prisma/adapter-pg'
import { bindMigrationAwareSqlAdapterFactory } from '@prisma/driver-adapter-utils'
import { SchemaEngine } from '@prisma/schema-engine-wasm'
import { connect } from 'holdfast'
import pg from 'pg'

const connectionString = process.env.DATABASE_URL
const pool = new pg.Pool({ connectionString })
const sql = 'CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)'
const input = {
  filters: { externalTables: [], externalEnums: [] },
  migrationsList: {
    baseDir: 'migrations',
    lockfile: { path: 'migration_lock.toml', content: 'provider = "postgresql"' },
    shadowDbInitScript: '',
    migrationDirectories: [
      { path: '0_init', migrationFile: { path: 'migration.sql', content: { tag: 'ok', value: sql } } },
    ],
  },
}

// The adapter rejects the catalog's types "char", name and name[], so present them as text and text[].
const TEXT_TYPES = { 18: 25, 19: 25, 1003: 1009 }
const { addFields } = pg.Result.prototype
pg.Result.prototype.addFields = function (fields) {
  for (const field of fields) field.dataTypeID = TEXT_TYPES[field.dataTypeID] ?? field.dataTypeID
  addFields.call(this, fields)
}

class Adapter extends PrismaPg {
  /** The adapter's own method connects to the main database if it was given a connection string. */
  async connectToShadowDb() {
    const database = `shadow_${randomUUID().replaceAll('-', '')}`
    await pool.query(`CREATE DATABASE ${database}`)
    return new PrismaPg({ connectionString: new URL(database, connectionString).href }).connect()
  }
}

const engine = await SchemaEngine.new(
  { datamodels: [['schema.prisma', readFileSync('schema.prisma', 'utf8')]] },
  () => {},
  bindMigrationAwareSqlAdapterFactory(new Adapter({ connectionString })),
)
const holdfast = await connect(connectionString, { table: process.argv[2] })
const deploy = await holdfast
  .lock('migrate')
  .using(() => engine.applyMigrations(input))
  .catch((error) => ({ error: error.code ?? error.message }))
const { action } = await engine.devDiagnostic(input)
process.stdout.write(JSON.stringify({ deploy, dev: action }), () => process.exit())
