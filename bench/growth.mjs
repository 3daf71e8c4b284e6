// Forecasts the load on a cluster from the measured cost of each operation: `npm run bench:growth -- --help`.
// Each node is modelled as one thread with a FIFO queue, and names are spread over the nodes at random.
import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'

const COSTS_FILE = new URL('costs.json', import.meta.url)
const SIMULATED_SECONDS = 2
/** The interval at which a waiter polls. */
const POLL_INTERVAL_SECONDS = 5
/**
 * The CPU time in microseconds that a node may spend on locks each second. Half of each second is left for
 * load peaks and other clients.
 */
const CPU_BUDGET_MICROS = 0.5e6

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1,3,6,100' },
    locks: { type: 'string', default: '1000000' },
    pairs: { type: 'string', default: '30000' },
    waiters: { type: 'string', default: '10000' },
    watchdog: { type: 'string', default: '30000' },
    help: { type: 'boolean', short: 'h' },
  },
})

const USAGE = `usage: npm run bench:growth -- [options]
  --nodes N,M,…    numbers of primaries; 1 means a standalone server (1,3,6,100)
  --locks N        locks held at any time (1000000)
  --pairs N        locks acquired and released per second (30000)
  --waiters N      waiting callers, each on its own lock (10000)
  --watchdog MS    lockWatchdogTimeout (30000)

The cost of each operation comes from bench/costs.json. To measure your own, run \`npm run bench -- growth\`, which
takes two minutes, and then \`npm run bench -- --report\`.`

/** Returns a seeded random number generator, so that the same input gives the same forecast. */
function seededRandom(seed) {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}

/** Simulates one node. Returns its utilisation and the p99 of its queueing delay in microseconds. */
function simulateNode({ pairs, renewals, waiters }, cost, random) {
  const commandKinds = [
    { perSecond: pairs * 2, micros: cost.pair / 2 },
    { perSecond: renewals / cost.batch, micros: cost.renewal * cost.batch },
    { perSecond: waiters / POLL_INTERVAL_SECONDS, micros: cost.waiter * POLL_INTERVAL_SECONDS },
  ]
  const arrivals = commandKinds.flatMap(({ perSecond, micros }) =>
    Array.from({ length: Math.round(perSecond * SIMULATED_SECONDS) }, () => ({
      at: random() * SIMULATED_SECONDS * 1e6,
      micros,
    })),
  )
  arrivals.sort((a, b) => a.at - b.at)
  let nodeIdleAt = 0
  let busyMicros = 0
  const delays = arrivals.map(({ at, micros }) => {
    const startsAt = Math.max(at, nodeIdleAt)
    nodeIdleAt = startsAt + micros
    busyMicros += micros
    return startsAt - at
  })
  delays.sort((a, b) => a - b)
  return {
    utilisation: busyMicros / (SIMULATED_SECONDS * 1e6),
    p99: delays[Math.floor(delays.length * 0.99)] ?? 0,
  }
}

/**
 * Returns the fraction of all lock names that the busiest cluster node stores. Assumes that the nodes have
 * equal numbers of hash slots, and that names hash to random slots.
 */
function busiestNodeShare(nodeCount, nameCount, random) {
  const meanNamesPerNode = nameCount / nodeCount
  // Approximates the binomial distribution of names per node by a normal distribution.
  const standardDeviation = Math.sqrt(meanNamesPerNode * (1 - 1 / nodeCount))
  const nodeShares = Array.from({ length: nodeCount }, () => {
    const normalSample = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random())
    return Math.max(0, meanNamesPerNode + normalSample * standardDeviation) / nameCount
  })
  return Math.max(...nodeShares)
}

function forecastLoad(nodes, { locks, pairs, waiters, renewals }, cost) {
  const random = seededRandom(nodes)
  const busiestShare = nodes === 1 ? 1 : busiestNodeShare(nodes, Math.max(locks, 1), random)
  const load = {
    pairs: pairs * busiestShare,
    renewals: renewals * busiestShare,
    waiters: waiters * busiestShare,
  }
  const { utilisation, p99 } = simulateNode(load, cost, random)
  return {
    nodes,
    'busiest node, %': (utilisation * 100).toFixed(1),
    'p99 queueing delay, µs': utilisation < 1 ? p99.toFixed(0) : 'overloaded',
  }
}

/**
 * Returns the cluster's capacity at 50 % CPU utilisation. Each kind of load is calculated as if it were the
 * only load on the cluster.
 */
function computeCapacity(nodes, { watchdog }, cost) {
  const maxRate = (micros) => Math.round((nodes * CPU_BUDGET_MICROS) / micros)
  return {
    nodes,
    'acquire + release per second': maxRate(cost.pair),
    'renewals per second': maxRate(cost.renewal),
    'locks held': maxRate(cost.renewal / (watchdog / 3_000)),
    'waiters, each on its own lock': maxRate(cost.waiter),
  }
}

function buildCostRow(serverLabel, { pair, renewal, batch, waiter }) {
  return {
    server: serverLabel,
    'acquire + release': pair.toFixed(1),
    renewal: renewal.toFixed(1),
    'renewals per command': batch.toFixed(0),
    'waiter, per second': waiter.toFixed(1),
  }
}

function main() {
  const { date, standalone, cluster } = JSON.parse(readFileSync(COSTS_FILE, 'utf8'))
  const [locks, pairs, waiters, watchdog] = ['locks', 'pairs', 'waiters', 'watchdog'].map((name) =>
    Number(values[name]),
  )
  const load = { locks, pairs, waiters, watchdog, renewals: locks / (watchdog / 3_000) }
  const clusterSizes = values.nodes.split(',').map((text) => {
    const nodes = Number(text)
    return { nodes, cost: nodes === 1 ? standalone : cluster }
  })
  console.log(`Server CPU time in microseconds, measured on ${date}:`)
  console.table([buildCostRow('standalone', standalone), buildCostRow('in a cluster', cluster)])
  console.log('Forecast for the requested load:')
  console.table(clusterSizes.map(({ nodes, cost }) => forecastLoad(nodes, load, cost)))
  console.log('Capacity for each activity alone, at 50 % utilisation:')
  console.table(clusterSizes.map(({ nodes, cost }) => computeCapacity(nodes, load, cost)))
}

if (values.help) console.log(USAGE)
else main()
