/** A program in one file with the library and its client, where nothing is installed. */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build } from 'esbuild'
import { expect, test } from 'vitest'
import { startRedis } from '../../../support/server.js'

const PROGRAM = `
  import { Holdfast } from './src/index.js'
  async function main() {
    const holdfast = await Holdfast.connect(process.argv[2])
    console.log(await holdfast.lock('a').using(() => 'locked'))
    await holdfast.close()
  }
  main().catch((error) => console.log(String(error)))
`

/** What the program prints with these packages left out of the bundle. */
async function printed(
  url: string,
  external: readonly string[],
  format: 'cjs' | 'esm' = 'cjs',
): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-bundled-'))
  const outfile = join(folder, format === 'cjs' ? 'program.cjs' : 'program.mjs')
  try {
    await build({
      stdin: { contents: PROGRAM, resolveDir: join(import.meta.dirname, '../../../..') },
      outfile,
      bundle: true,
      platform: 'node',
      format,
      external: [...external],
      logLevel: 'silent',
    })
    const program = spawn(process.execPath, [outfile, url], { cwd: folder })
    let text = ''
    program.stdout.on('data', (piece) => (text += String(piece)))
    await new Promise((resolve) => program.once('close', resolve))
    return text.trim()
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

test('connect() says what to do in a bundle without a client', async () => {
  await using server = await startRedis()
  const native = '@valkey/valkey-glide'
  expect(await printed(server.url, [native, 'ioredis', 'redis', 'iovalkey', '@redis/client'])).toMatch(
    /^TypeError: .*If your program is bundled, /,
  )
})

test('a bundle in which a client has no `require` says how to give it one', async () => {
  await using server = await startRedis()
  expect(await printed(server.url, ['@valkey/valkey-glide'], 'esm')).toMatch(
    /^TypeError: .*cannot load it: Dynamic require of .*"Bundles" in docs\/clients\.md/,
  )
})
