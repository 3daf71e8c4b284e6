// `npm run bench:growth`: forecasts the load on a cluster from the published results of the `growth` case.
import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { DEFAULT_LOAD, forecast } from './support/forecast.mjs'

const USAGE = `usage: npm run bench:growth -- [options]
  --nodes N,M,…    numbers of primaries; 1 means a standalone server (${DEFAULT_LOAD.nodes.join()})
  --locks N        locks held at any time (${DEFAULT_LOAD.locks})
  --pairs N        locks acquired and released per second (${DEFAULT_LOAD.pairs})
  --waiters N      waiting callers, each on its own lock (${DEFAULT_LOAD.waiters})
  --watchdog MS    lockWatchdogTimeout (${DEFAULT_LOAD.watchdog})

The last three columns give the capacity for each activity alone, at 50 % CPU.
To use the costs of your own machine, first run \`npm run bench -- growth --publish\`.`

const loadOptions = Object.entries(DEFAULT_LOAD).map(([name, value]) => [
  name,
  { type: 'string', default: String(value) },
])
const { help, nodes, ...amounts } = parseArgs({
  options: { ...Object.fromEntries(loadOptions), help: { type: 'boolean', short: 'h' } },
}).values

if (help) console.log(USAGE)
else {
  const costTables = JSON.parse(readFileSync(new URL('results/growth.json', import.meta.url), 'utf8'))
  const load = Object.fromEntries(Object.entries(amounts).map(([name, text]) => [name, Number(text)]))
  console.table(forecast(costTables, { ...load, nodes: nodes.split(',').map(Number) }))
}
