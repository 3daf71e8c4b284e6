// The variables that docs/recipes/orms.md leaves to its reader, on MariaDB.
import { MikroORM } from '@mikro-orm/mariadb'
import { PrismaMariaDb } from '@prisma/adapter-mariadb'
import { int, mysqlTable } from 'drizzle-orm/mysql-core'
import { drizzle } from 'drizzle-orm/mysql2'
import createKnex from 'knex'
import { Kysely, MysqlDialect } from 'kysely'
import { createPool } from 'mysql2'
import { PrismaClient } from './generated/client.ts'
import { Account } from './shared.mjs'

const address = process.env.DATABASE_URL
const uri = address.replace(/^mariadb/, 'mysql')
const pool = createPool(uri)
export const prisma = new PrismaClient({
  adapter: new PrismaMariaDb(`${address}?connectTimeout=60000&acquireTimeout=60000`),
  transactionOptions: { maxWait: 60_000, timeout: 60_000 },
})
export const db = drizzle(pool.promise())
export const accounts = mysqlTable('accounts', { id: int().primaryKey(), balance: int().notNull() })
export const kysely = new Kysely({ dialect: new MysqlDialect({ pool }) })
export const knex = createKnex({ client: 'mysql2', connection: uri })
export const { em } = await MikroORM.init({ clientUrl: uri, entities: [Account] })
