// The very scripts that the package sends, from their source: the package itself does not show them.
import { fileURLToPath } from 'node:url'
import { Buffer } from 'node:buffer'
import { build } from 'esbuild'

const source = fileURLToPath(new URL('../../src/stores/redis/scripts.ts', import.meta.url))
const { outputFiles } = await build({
  entryPoints: [source],
  bundle: true,
  platform: 'node',
  write: false,
  format: 'esm',
})
const url = `data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString('base64')}`

export const { lockAcquire, lockRelease } = await import(url)
