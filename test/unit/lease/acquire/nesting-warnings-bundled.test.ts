/** A program in one file with the library, where file names do not tell the one from the other. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build, transform } from 'esbuild'
import { afterAll, expect, test } from 'vitest'

const root = join(import.meta.dirname, '../../../..')
const folder = mkdtempSync(join(tmpdir(), 'holdfast-bundled-'))
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})

/** Three jobs that come from a queue into the context of a holder whose callback is no async function. */
const CARRIED = `
  import { Holdfast } from './src/index.js'
  process.emitWarning = (message, { code }) => console.log(code, / at (\\S+)/.exec(message)[1])
  const holdfast = await Holdfast.connect('memory:')
  const turn = () => new Promise((resolve) => setImmediate(resolve))
  async function one(lock) { await lock.using(() => 0) }
  async function two(lock) { await lock.using(() => 0) }
  async function three(lock) { await (await lock.tryAcquire()).release() }
  async function main() {
    for (const job of [one, two, three, one, two, three]) {
      const lock = holdfast.lock(job.name)
      let carried
      await lock.using(() => {
        setImmediate(() => { carried = job(lock) })
        return turn().then(turn).then(turn)
      })
      await carried
    }
  }
  main().then(() => holdfast.close())
`

interface Bundling {
  readonly minify?: boolean
  /** What the program, but not the library, is compiled to. */
  readonly target?: string
}

async function run({ minify = false, target = 'node20' }: Bundling): Promise<string[]> {
  const outfile = join(folder, `${String(minify)}-${target}.mjs`)
  // `await` at the top is no part of an async function.
  const [imports = '', program = ''] = CARRIED.split('const turn')
  const { code } = await transform(`const turn${program}`, { target })
  await build({
    stdin: { contents: imports + code, resolveDir: root },
    outfile,
    bundle: true,
    packages: 'external',
    platform: 'node',
    target: 'node20',
    format: 'esm',
    minify,
  })
  const { stdout, stderr } = spawnSync(process.execPath, [outfile], { encoding: 'utf8' })
  expect(stderr).toBe('')
  return stdout.trim().split('\n')
}

test('each place of using is told of once, and that acquire does not show it', async () => {
  const told = ['HOLDFAST_NOT_AWAITED one', 'HOLDFAST_NOT_AWAITED two', 'HOLDFAST_AWAITS_UNSEEN three']
  expect(await run({})).toEqual(told)
  const minified = await run({ minify: true })
  expect(minified.map((line) => line.split(' ')[0])).toEqual(told.map((line) => line.split(' ')[0]))
})

test('once for all where the program is compiled to something older than async functions', async () => {
  expect(await run({ target: 'es2016' })).toEqual([expect.stringMatching(/^HOLDFAST_AWAITS_UNSEEN /)])
})
