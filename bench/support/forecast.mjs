// Forecasts the load on a cluster from the measured cost of each operation. Each node is modelled as one thread
// with a FIFO queue, and names are spread over the nodes at random.

/** The columns of the `growth` case that the forecast reads. */
export const COST_COLUMNS = {
  pair: { name: 'µs per pair, one caller', decimals: 1 },
  renewal: { name: 'µs per renewal', decimals: 1 },
  batch: { name: 'renewals per command', decimals: 0 },
  waiter: { name: 'µs per waiter and second', decimals: 1 },
}

export const DEFAULT_LOAD = {
  nodes: [1, 6, 20, 100],
  locks: 1_000_000,
  pairs: 30_000,
  waiters: 10_000,
  watchdog: 30_000,
}

const SIMULATED_SECONDS = 2
/** The interval at which a waiter polls. */
const POLL_INTERVAL_SECONDS = 5
/**
 * The CPU time in microseconds that a node may spend on locks each second. Half of each second is left for
 * load peaks and other clients.
 */
const CPU_BUDGET_MICROS = 0.5e6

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
  const utilisation =
    commandKinds.reduce((total, { perSecond, micros }) => total + perSecond * micros, 0) / 1e6
  if (utilisation >= 1) return { utilisation, p99: Infinity }
  const arrivals = commandKinds.flatMap(({ perSecond, micros }) =>
    Array.from({ length: Math.round(perSecond * SIMULATED_SECONDS) }, () => ({
      at: random() * SIMULATED_SECONDS * 1e6,
      micros,
    })),
  )
  arrivals.sort((a, b) => a.at - b.at)
  let nodeIdleAt = 0
  const delays = arrivals.map(({ at, micros }) => {
    const startsAt = Math.max(at, nodeIdleAt)
    nodeIdleAt = startsAt + micros
    return startsAt - at
  })
  delays.sort((a, b) => a - b)
  return {
    utilisation,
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

function readCosts({ columns, rows: [{ values }] }) {
  const entries = Object.entries(COST_COLUMNS).map(([key, { name }]) => [
    key,
    values[columns.findIndex((column) => column.name === name)],
  ])
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}

/**
 * Returns a row of formatted cells for each number of nodes. The capacities are for each activity alone.
 * @param {readonly import('./table.ts').Table[]} costTables The results of `growth`: one server, and a cluster.
 * @param {typeof DEFAULT_LOAD} load
 * @returns {Record<string, string>[]}
 */
export function forecast(costTables, { nodes: nodeCounts, locks, pairs, waiters, watchdog }) {
  const [standalone, cluster] = costTables.map(readCosts)
  const renewalsPerLock = 3_000 / watchdog
  return nodeCounts.map((nodes) => {
    // A waiter is measured only on one server.
    const cost = nodes === 1 ? standalone : { ...standalone, ...cluster }
    const random = seededRandom(nodes)
    const share = nodes === 1 ? 1 : busiestNodeShare(nodes, Math.max(locks, 1), random)
    const load = { pairs: pairs * share, renewals: locks * renewalsPerLock * share, waiters: waiters * share }
    const { utilisation, p99 } = simulateNode(load, cost, random)
    const capacity = (micros) =>
      ((nodes * CPU_BUDGET_MICROS) / micros).toLocaleString('en', { maximumSignificantDigits: 3 })
    return {
      nodes: String(nodes),
      'busiest node': `${(utilisation * 100).toFixed(0)} %`,
      'p99 queueing': utilisation < 1 ? `${p99.toFixed(0)} µs` : 'overloaded',
      'pairs/s': capacity(cost.pair),
      'held locks': capacity(cost.renewal * renewalsPerLock),
      waiters: capacity(cost.waiter),
    }
  })
}
