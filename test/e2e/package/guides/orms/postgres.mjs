// The variables that docs/recipes/orms.md leaves to its reader, on PostgreSQL.
import { MikroORM } from '@mikro-orm/postgresql'
import { PrismaPg } from '@prisma/adapter-pg'
import { drizzle } from 'drizzle-orm/node-postgres'
import { integer, pgTable } from 'drizzle-orm/pg-core'
import createKnex from 'knex'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { PrismaClient } from './generated/client.ts'
import { Account } from './shared.mjs'

const connectionString = process.env.DATABASE_URL
export const pool = new pg.Pool({ connectionString })
export const prisma = new PrismaClient({
  adapter: new PrismaPg(pool),
  transactionOptions: { maxWait: 60_000, timeout: 60_000 },
})
export const db = drizzle(pool)
export const accounts = pgTable('accounts', { id: integer().primaryKey(), balance: integer().notNull() })
/** @type {Kysely<{ accounts: { id: number, balance: number } }>} */
export const kysely = new Kysely({ dialect: new PostgresDialect({ pool }) })
export const knex = createKnex({ client: 'pg', connection: connectionString })
export const { em } = await MikroORM.init({ clientUrl: connectionString, entities: [Account] })
