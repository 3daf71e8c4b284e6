// Runs the code of docs/recipes/migrations.md three times at once, as replicas would, and prints the tables that they made.
import { pool } from './database.mjs'

await Promise.all([1, 2, 3].map((replica) => import(`./migrate.ts?${replica}`)))
const { rows } = await pool.query("SELECT tablename FROM pg_tables WHERE tablename LIKE 'by\\_%' ORDER BY 1")
process.stdout.write(JSON.stringify(rows.map(({ tablename }) => tablename)), () => process.exit())
