// Imports Holdfast's internal Lua scripts and SQL statements from src/, because the package does not export
// them. The baseline benchmarks use them to send the same commands as Holdfast.
import { Buffer } from 'node:buffer'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

/**
 * Compiles a TypeScript module and imports it. Workers need this because they run without a TypeScript loader.
 * @param {string} path relative to src/
 */
export async function importSource(path) {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL(`../../src/${path}`, import.meta.url))],
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
  })
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString('base64')}`)
}
