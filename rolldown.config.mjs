// How the library and the command line are bundled. `npm run build` runs this and adds the declarations.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { defineConfig } from 'rolldown'

const root = import.meta.dirname
const require = createRequire(import.meta.url)

/**
 * Takes Node's own modules from `process.getBuiltinModule`. An application that esbuild bundles as ESM has no
 * `require`, and Holdfast has to load there too.
 * @type {import('rolldown').Plugin}
 */
const builtinsFromProcess = {
  name: 'builtins-from-process',
  resolveId: { filter: { id: /^node:/ }, handler: (id) => `\0${id}` },
  load: {
    filter: { id: /^\0node:/ },
    handler: (id) => `module.exports = process.getBuiltinModule('${id.slice(1)}')`,
  },
}

/**
 * Refuses to bundle a package: one that is not `external` is missing from the manifest.
 * @type {import('rolldown').Plugin}
 */
const noPackages = {
  name: 'no-packages',
  load: {
    filter: { id: /node_modules/ },
    handler(id) {
      if (id.startsWith(join(root, 'node_modules'))) this.error(`${id} is not a declared dependency`)
    },
  },
}

const input = { cwd: root, platform: 'node', transform: { target: 'node20' } }
// Doc comments are in the declarations and the source maps.
const output = { sourcemap: true, minify: false, comments: false }

/**
 * CommonJS only, which `import`, `require`, bundlers and test runners can all load, so a program never has two
 * copies. The code is one chunk behind two small entries: Node scans an imported CommonJS file for the names of
 * its exports, and scanning all the code would take longer than loading it.
 */
const library = defineConfig({
  ...input,
  input: { index: 'src/index.ts', otel: 'src/otel/index.ts' },
  external: Object.keys(require('./package.json').peerDependencies),
  plugins: [builtinsFromProcess, noPackages],
  output: {
    ...output,
    dir: 'dist',
    format: 'cjs',
    // Only escapes characters. A single one outside Latin-1 makes V8 keep the whole file at two bytes a character.
    minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
    strict: true,
    esModule: true,
    generatedCode: { symbols: false },
    entryFileNames: '[name].cjs',
    chunkFileNames: '[name].cjs',
    codeSplitting: { groups: [{ name: 'holdfast', test: (id) => id === join(root, 'src/index.ts') }] },
  },
})

/**
 * Marks the output folder as CommonJS, whatever the package around it says.
 * @type {import('rolldown').Plugin}
 */
const commonJsFolder = {
  name: 'commonjs-folder',
  generateBundle() {
    this.emitFile({ type: 'asset', fileName: 'package.json', source: '{ "type": "commonjs" }\n' })
  },
}

/**
 * The command, with a chunk per subcommand, and the guardian that it starts beside a child process. Both are
 * CommonJS, which starts faster than Node's ESM loader.
 */
const programs = Object.entries({ holdfast: 'cli/src/main.ts', guardian: 'cli/src/running/guardian.ts' }).map(
  ([name, source]) =>
    defineConfig({
      ...input,
      input: { [name]: source },
      external: Object.keys(require('./cli/package.json').dependencies),
      plugins: [noPackages, commonJsFolder],
      output: { ...output, dir: 'cli/dist', format: 'cjs', strict: true },
    }),
)

export default [library, ...programs]
