/** Typical configurations of each bundler for a Node server, with all dependencies inside the bundle. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** What to bundle. The bundler writes `file`, and perhaps more files beside it, into `outDir`. */
export interface Job {
  readonly project: string
  readonly entry: string
  readonly outDir: string
  readonly minify: boolean
}

export interface Bundler {
  readonly name: string
  readonly file: string
  bundle(job: Job): Promise<void>
}

/** The banner that docs/stores/clients.md gives. */
const REQUIRE = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);"

function esbuildAs(format: 'cjs' | 'esm'): Bundler {
  const file = format === 'cjs' ? 'app.cjs' : 'app.mjs'
  return {
    name: `esbuild (${format})`,
    file,
    async bundle({ project, entry, outDir, minify }) {
      const { build } = await import('esbuild')
      await build({
        absWorkingDir: project,
        entryPoints: [entry],
        outfile: join(outDir, file),
        bundle: true,
        platform: 'node',
        format,
        minify,
        banner: { js: format === 'esm' ? REQUIRE : '' },
      })
    },
  }
}

export const ESBUILD_CJS = esbuildAs('cjs')
export const ESBUILD_ESM = esbuildAs('esm')

export const WEBPACK: Bundler = {
  name: 'webpack',
  file: 'app.js',
  async bundle({ project, entry, outDir, minify }) {
    const { default: webpack } = await import('webpack')
    const compiler = webpack({
      context: project,
      entry,
      mode: 'production',
      target: 'node',
      output: { path: outDir, filename: 'app.js' },
      optimization: { minimize: minify },
    })
    const stats = await promisify(compiler.run.bind(compiler))()
    await promisify(compiler.close.bind(compiler))()
    if (stats?.hasErrors() === true) throw new Error(stats.toString('errors-only'))
  },
}

export const ROLLUP: Bundler = {
  name: 'Rollup',
  file: 'app.mjs',
  async bundle({ entry, outDir, minify }) {
    const { rollup } = await import('rollup')
    // The plugins' declarations do not describe their default exports for ES modules.
    const require = createRequire(import.meta.url) as (name: string) => () => { name: string }
    const plugins = [
      require('@rollup/plugin-node-resolve')(),
      require('@rollup/plugin-commonjs')(),
      require('@rollup/plugin-json')(),
      minify && require('@rollup/plugin-terser')(),
    ]
    await using bundle = await rollup({ input: entry, plugins, logLevel: 'silent' })
    await bundle.write({ dir: outDir, entryFileNames: 'app.mjs', chunkFileNames: '[name].mjs' })
  },
}

export const VITE: Bundler = {
  name: 'Vite',
  file: 'app.mjs',
  async bundle({ project, entry, outDir, minify }) {
    const { build } = await import('vite')
    await build({
      root: project,
      configFile: false,
      logLevel: 'silent',
      ssr: { noExternal: true },
      build: { ssr: entry, outDir, minify },
    })
  },
}
