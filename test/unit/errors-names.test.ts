/** The names of errors are for people and their logs, also when a bundler has shortened everything else. */
import { buildSync } from 'esbuild'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import * as errors from '../../src/errors.js'

const classes = Object.keys(errors).filter((name) => !name.endsWith('HoldfastError'))

it('every error is named after its class', () => {
  expect(classes.length).toBeGreaterThan(10)
  for (const name of classes) expect(nameIn(errors, name)).toBe(name)
})

it('and still is in a minified bundle', async () => {
  const entry = fileURLToPath(new URL('../../src/errors.ts', import.meta.url))
  const { outputFiles } = buildSync({
    entryPoints: [entry],
    bundle: true,
    minify: true,
    platform: 'node',
    format: 'esm',
    write: false,
  })
  const code = outputFiles[0]?.text ?? ''
  const bundle = (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as object
  for (const name of classes) expect(nameIn(bundle, name)).toBe(name)
  const lost = new (Reflect.get(bundle, 'LeaseLostError') as typeof errors.LeaseLostError)('x', 'expired')
  expect(String(lost)).toMatch(/^LeaseLostError: The lease of 'x'/)
  expect(lost.stack).toMatch(/^LeaseLostError: /)
})

function nameIn(module: object, name: string): unknown {
  const made = Reflect.get(module, name) as { readonly prototype: Error }
  return made.prototype.name
}
