// Puts each store of src/stores/on-demand.ts into its own chunk, which is loaded when the store is first used.
//
// A store's chunk exports a function that receives the exports of the main chunk. If it required the main chunk
// instead, it would get a second copy after `jest.resetModules()`, or that of another version after a deployment.
// Its file name contains a hash of its content, so a process never runs store code of another version.
import { join } from 'node:path'

const src = join(import.meta.dirname, '../../src')
const ON_DEMAND_MODULE = join(src, 'stores/on-demand.ts')
const REQUIRE_MAIN_CHUNK = 'require("./holdfast.cjs")'

const STORES = [
  { name: 'sql', entry: 'stores/sql/index.ts', loader: 'loadSqlStore' },
  { name: 'zookeeper', entry: 'stores/zookeeper/backend.ts', loader: 'loadZooKeeperStore' },
]

/** @param {import('rolldown').RenderedChunk} chunk */
const isStoreChunk = (chunk) => STORES.some(({ name }) => name === chunk.name)

/** @type {import('rolldown').Plugin} */
export const storeChunksPlugin = {
  name: 'store-chunks',

  load(id) {
    if (id !== ON_DEMAND_MODULE) return null
    const loaders = STORES.map(({ name, entry, loader }) => {
      const reference = this.emitFile({ type: 'chunk', id: join(src, entry), name })
      return `export const ${loader} = loadOnce(() => import.meta.ROLLDOWN_FILE_URL_${reference})`
    })
    return [`import { loadOnce } from './load-once.js'`, ...loaders].join('\n')
  },

  // The path is a string literal, so that an application's bundler includes the chunk.
  resolveFileUrl: ({ relativePath }) => `require('./${relativePath}')(exports)`,

  banner: (chunk) => (isStoreChunk(chunk) ? 'module.exports = (function (mainChunk) {' : ''),
  intro: (chunk) => (isStoreChunk(chunk) ? 'const exports = {};' : ''),
  footer: (chunk) => (isStoreChunk(chunk) ? 'return exports;\n});' : ''),

  renderChunk(code, chunk) {
    if (!isStoreChunk(chunk)) return null
    const otherChunks = chunk.imports.filter((file) => file.endsWith('.cjs') && file !== 'holdfast.cjs')
    if (otherChunks.length > 0 || !code.includes(REQUIRE_MAIN_CHUNK))
      this.error(`The ${chunk.name} store must import only the main chunk, but imports ${chunk.imports}`)
    // The line has no source, so the source map stays valid.
    return { code: code.replace(REQUIRE_MAIN_CHUNK, 'mainChunk'), map: null }
  },
}
