// Kysely's migrator for docs/recipes/orms.md.
import { sql } from 'kysely'
import { Migrator } from 'kysely/migration'
import { kysely } from './database.mjs'

const first = {
  up: (tx) => sql`CREATE TABLE by_kysely AS SELECT 1 FROM pg_sleep(0.2)`.execute(tx),
}
export const migrator = new Migrator({ db: kysely, provider: { getMigrations: async () => ({ first }) } })
