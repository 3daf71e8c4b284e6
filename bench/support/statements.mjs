// The very statements that the package sends to PostgreSQL, from their source: the package itself does not show them.
import { Buffer } from 'node:buffer'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const source = fileURLToPath(new URL('../../src/stores/sql/dialects/postgres.ts', import.meta.url))
const { outputFiles } = await build({
  entryPoints: [source],
  bundle: true,
  write: false,
  format: 'esm',
  platform: 'node',
})
const url = `data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString('base64')}`

export const { postgresDialect } = await import(url)
