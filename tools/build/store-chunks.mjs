// Puts each store of src/stores/on-demand.ts into its own chunk, which is loaded when the store is first used.
//
// A store's chunk exports a function that receives the exports of the main chunk. If it required the main chunk
// instead, it would get a second copy after `jest.resetModules()`, or that of another version after a deployment.
// In the same way, the SQLite chunk receives the SQL chunk, and other stores the memory chunk, which has the model.
// A chunk's file name contains a hash of its content, so a process never runs store code of another version.
import { join } from 'node:path'

const src = join(import.meta.dirname, '../../src')
const REQUIRE_MAIN_CHUNK = 'require("./holdfast.cjs")'
const REQUIRE_STORE_CHUNK = /require\("\.\/(memory|sql)-[^"]+"\)/g

const STORES = [
  { name: 'memory', entry: 'stores/memory/backend.ts', loader: 'loadMemoryStore' },
  { name: 'sql', entry: 'stores/sql/index.ts', loader: 'loadSqlStore' },
  { name: 'sqlite', entry: 'stores/sql/sqlite/index.ts', loader: 'loadSqliteStore' },
  { name: 'zookeeper', entry: 'stores/zookeeper/backend.ts', loader: 'loadZooKeeperStore' },
]
const CLIENTS = {
  name: 'clients',
  entry: 'stores/redis/clients/other-clients.ts',
  loader: 'loadOtherClients',
}
/** The chunks that each replaced module loads. */
const CHUNKS_BY_MODULE = new Map([
  [join(src, 'stores/on-demand.ts'), STORES],
  [join(src, 'stores/redis/clients/on-demand.ts'), [CLIENTS]],
])

/** @param {import('rolldown').RenderedChunk} chunk */
const isStoreChunk = (chunk) => [...STORES, CLIENTS].some(({ name }) => name === chunk.name)

/** @type {import('rolldown').Plugin} */
export const storeChunksPlugin = {
  name: 'store-chunks',

  load(id) {
    const chunks = CHUNKS_BY_MODULE.get(id)
    if (chunks === undefined) return null
    const loaders = chunks.map(({ name, entry, loader }) => {
      // The SQL chunk exports more than its entry point does: the modules that it shares with the SQLite chunk.
      const reference = this.emitFile({
        type: 'chunk',
        id: join(src, entry),
        name,
        preserveSignature: 'allow-extension',
      })
      return `export const ${loader} = loadOnce(() => import.meta.ROLLDOWN_FILE_URL_${reference})`
    })
    return [`import { loadOnce } from ${JSON.stringify(join(src, 'stores/load-once.ts'))}`, ...loaders].join(
      '\n',
    )
  },

  // Without this import, the modules of the model would be spread over a chunk for each set of stores that shares them.
  transform(code, id) {
    const [memory, ...others] = STORES.map(({ entry }) => join(src, entry))
    return others.includes(id) ? `${code}\nimport ${JSON.stringify(memory)}` : null
  },

  // The path is a string literal, so that an application's bundler includes the chunk.
  resolveFileUrl: ({ relativePath }) =>
    `require('./${relativePath}')(exports, { memory: loadMemoryStore, sql: loadSqlStore })`,

  banner: (chunk) => (isStoreChunk(chunk) ? 'module.exports = (function (mainChunk, loadChunk) {' : ''),
  intro: (chunk) => (isStoreChunk(chunk) ? 'const exports = {};' : ''),
  footer: (chunk) => (isStoreChunk(chunk) ? 'return exports;\n});' : ''),

  renderChunk(code, chunk) {
    if (!isStoreChunk(chunk)) return null
    const linkedCode = code
      .replace(REQUIRE_MAIN_CHUNK, 'mainChunk')
      .replace(REQUIRE_STORE_CHUNK, 'loadChunk.$1()')
    if (linkedCode.includes('require("./') || !code.includes(REQUIRE_MAIN_CHUNK))
      this.error(
        `The ${chunk.name} store must import only the main, memory and SQL chunks, but imports ${chunk.imports.join(', ')}`,
      )
    return linkedCode
  },
}
