// Defines which layers of src/ may import from which. The linter enforces this, so editors show violations.

/** The folders of src/lease. Each may import from itself and from those listed before it. */
const leaseFolders = [
  'targets',
  'commands',
  'hold',
  'waiting',
  'presence',
  'acquire',
  'release-requests',
  'groups',
  'warnings',
  'runtime',
]
const leaseLayers = leaseFolders.map((name) => `lease/${name}`)

/**
 * Maps each layer to the layers that it may import from. Layers that are listed after `types:` allow only
 * type imports.
 */
const allowedImports = {
  ...Object.fromEntries(
    leaseLayers.map((name, i) => [name, `${leaseLayers.slice(0, i + 1).join(' ')} contract base`]),
  ),
  // Waiters apply the model's rule for who goes next.
  'lease/waiting': 'lease/targets lease/commands lease/hold lease/waiting model contract base',
  index: `holdfast jobs inspect locks synchronizers guards watch doctor ${leaseLayers.join(' ')} contract stores base`,
  holdfast: `holdfast stores jobs inspect locks synchronizers watch doctor ${leaseLayers.join(' ')} contract base`,
  stores: 'stores memory redis clients sql zookeeper zookeeper-client sequential contract base',
  inspect: `inspect locks ${leaseLayers.join(' ')} contract base`,
  jobs: `jobs locks ${leaseLayers.join(' ')} contract base`,
  otel: 'otel base',
  locks: `locks ${leaseLayers.join(' ')} base`,
  synchronizers: `synchronizers locks ${leaseLayers.join(' ')} contract base`,
  guards: 'guards redis clients base',
  watch: `watch locks ${leaseLayers.join(' ')} contract base`,
  doctor: 'doctor contract base',
  contract: 'contract base',
  model: 'model types: contract',
  'model-handlers': 'model-handlers model contract base',
  memory: 'memory model-handlers model contract base',
  sql: 'sql model-handlers model subscriptions contract base',
  zookeeper: 'zookeeper sequential znodes zookeeper-client model contract base',
  sequential: 'sequential model contract base types: znodes',
  znodes: 'znodes zookeeper-client model contract base',
  'zookeeper-client': 'zookeeper-client base',
  subscriptions: 'subscriptions contract base',
  redis: 'redis clients subscriptions contract base',
  clients: 'clients subscriptions base types: contract',
  base: 'base',
}

/**
 * Returns the layer of a file, or undefined if its folder belongs to no layer.
 * @param {string} file a path relative to src/
 * @returns {string | undefined}
 */
export function layerOf(file) {
  const layer = layerNameOf(file)
  return Object.hasOwn(allowedImports, layer) ? layer : undefined
}

function layerNameOf(file) {
  if (file === 'index.ts' || file === 'holdfast.ts') return file.slice(0, -3)
  const [top, second, third] = file.split('/')
  if (second === undefined || top === 'options' || top === 'util') return 'base'
  // Treat engine/delivery.ts as part of the base layer. It has no imports, and client adapters and guards
  // must be able to use it without depending on the rest of the engine.
  if (file === 'engine/delivery.ts') return 'base'
  if (file === 'engine/model-handlers.ts') return 'model-handlers'
  if (top === 'lease') return `lease/${second.replace('.ts', '')}`
  if (top === 'engine') return third === undefined || second === 'operations' ? 'contract' : second
  return top === 'stores' && third !== undefined ? layerOfStoreFolder(second, third) : top
}

function layerOfStoreFolder(store, folder) {
  if (store === 'address') return 'base'
  if (store === 'zookeeper' && folder === 'clients') return 'zookeeper-client'
  if (store === 'zookeeper' && (folder === 'sequential' || folder === 'engine.ts')) return 'sequential'
  if (store === 'zookeeper' && folder !== 'backend.ts') return 'znodes'
  return store === 'redis' && folder === 'clients' ? 'clients' : store
}

/**
 * Returns whether the file `from` may import the file `to`. Both paths are relative to src/.
 * @param {string} from
 * @param {string} to
 * @param {boolean} typeOnly
 * @returns {boolean}
 */
export function mayImport(from, to, typeOnly) {
  const [valueLayers = '', typeOnlyLayers = ''] = (allowedImports[layerOf(from)] ?? '').split('types:')
  const layer = layerOf(to)
  return valueLayers.split(' ').includes(layer) || (typeOnly && typeOnlyLayers.split(' ').includes(layer))
}
