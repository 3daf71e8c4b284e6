/** Error names appear in logs, so they must survive minification. */
import { buildSync } from 'esbuild'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import * as errors from '../../src/errors.ts'

const classes = Object.keys(errors).filter((name) => !name.endsWith('HoldfastError'))

it('every error is named after its class', () => {
  expect(classes.length).toBeGreaterThan(10)
  for (const name of classes) expect(errorNameIn(errors, name)).toBe(name)
})

it('every error keeps its name in a minified bundle', async () => {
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
  for (const name of classes) expect(errorNameIn(bundle, name)).toBe(name)
  const lost = new (Reflect.get(bundle, 'LeaseLostError') as typeof errors.LeaseLostError)('x', 'expired')
  expect(String(lost)).toMatch(/^LeaseLostError: The lease of 'x'/)
  expect(lost.stack).toMatch(/^LeaseLostError: /)
})

function errorNameIn(module: object, name: string): unknown {
  const errorClass = Reflect.get(module, name) as { readonly prototype: Error }
  return errorClass.prototype.name
}
