// Prints the statements of MikroORM's schema update after a first lock. The argument is `schemaGenerator`, as JSON.
import { MikroORM } from '@mikro-orm/postgresql'
import { Account, holdfast } from './shared.mjs'

await holdfast.lock('migrate').using(() => {})
const orm = await MikroORM.init({
  clientUrl: process.env.DATABASE_URL,
  entities: [Account],
  schemaGenerator: JSON.parse(process.argv[2]),
})
process.stdout.write(JSON.stringify(await orm.schema.getUpdateSchemaSQL()), () => process.exit())
