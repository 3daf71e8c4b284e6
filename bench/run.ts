// `npm run bench`: runs the benchmark cases. Contenders are compared in interleaved rounds on one machine.
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { startRedis } from '../test/support/server.ts'
import { ensureDependencies } from '../tools/dependencies.mjs'
import { CASES } from './cases/index.ts'
import { labelOf } from './contenders/index.mjs'
import { formatTable, writePage } from './page/page.ts'
import { describeSetup, formatFile, readVersion, saveResult } from './page/results.ts'
import type { BenchContext, Case, Workload } from './support/case.ts'

const ROUNDS = 5
const SLICE_MS = 500

const USAGE = `usage: npm run bench -- [case …] [options]

${CASES.map(({ name, title }) => `  ${name.padEnd(17)}${title}`).join('\n')}

  --workload TEXT  run only the tables whose title contains TEXT, such as "Redis, 16 busy"; can be repeated
  --publish        replace the measured tables in bench/results/, and generate docs/design/benchmarks.md
  --report         do not measure; only generate docs/design/benchmarks.md

These options cannot be combined with --publish:

  --rounds N       number of rounds; each contender runs once per round (${ROUNDS}; fleet runs fewer, traffic and
                   overload a fifth, and service six times as many)
  --slice MS       how long a contender runs in each round (${SLICE_MS})
  --only TEXT      run only contenders whose label contains TEXT; can be repeated
  --with-release   in crowd, fleet, traffic and overload, also measure the latest release
  --set NAME=VALUE replace a setting of bench/support/traffic.ts or service.ts, such as rate=56; can be repeated

The exit code is 1 if a table could not be measured, or a contender did not run as its label says.`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    workload: { type: 'string', multiple: true },
    publish: { type: 'boolean', default: false },
    report: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    slice: { type: 'string' },
    only: { type: 'string', multiple: true },
    'with-release': { type: 'boolean' },
    set: { type: 'string', multiple: true },
    help: { type: 'boolean', short: 'h', default: false },
  },
})

function matches(label: string, texts: readonly string[] | undefined): boolean {
  return texts?.some((text) => label.includes(text)) ?? true
}

function selectWorkloads(): readonly (readonly [Case, Workload])[] {
  const unknownNames = positionals.filter((argument) => CASES.every(({ name }) => name !== argument))
  if (unknownNames.length > 0) throw new Error(`unknown case: ${unknownNames.join(', ')}\n\n${USAGE}`)
  const selection = CASES.filter(({ name }) => positionals.length === 0 || positionals.includes(name))
    .flatMap((benchCase) => benchCase.workloads.map((workload) => [benchCase, workload] as const))
    .filter(([, { title }]) => matches(title, values.workload))
  if (selection.length === 0) throw new Error('--workload matches no table of these cases')
  return selection
}

function showProgress(message: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\u001b[K${message}`)
}

async function runWorkload(benchCase: Case, { title, measure }: Workload): Promise<void> {
  await using server = await startRedis()
  const bench: BenchContext = {
    server,
    rounds: Number(values.rounds ?? ROUNDS),
    sliceMs: Number(values.slice ?? SLICE_MS),
    isSelected: (contender) => matches(labelOf(contender), values.only),
    withRelease: values['with-release'] ?? false,
    settings: values.set ?? [],
    showProgress: (message) => showProgress(`${benchCase.name}, ${title}: ${message}`),
  }
  const table = await measure(bench)
  showProgress('')
  console.log(`${benchCase.title}\n\n${await formatFile('table.md', formatTable(title, table))}`)
  if (!values.publish) return
  const date = new Date().toISOString().slice(0, 10)
  const setup = await describeSetup(server)
  await saveResult(benchCase, { title, date, version: readVersion(), setup, ...table })
}

async function main(): Promise<void> {
  const selection = selectWorkloads()
  if (
    values.publish &&
    (values.rounds ?? values.slice ?? values.only ?? values.set ?? values['with-release']) !== undefined
  )
    throw new Error('--publish cannot be combined with --rounds, --slice, --only, --set or --with-release')
  if (!ensureDependencies(fileURLToPath(new URL('.', import.meta.url))))
    throw new Error('the peer libraries could not be installed')
  for (const [benchCase, workload] of values.report ? [] : selection) {
    try {
      await runWorkload(benchCase, workload)
    } catch (error) {
      // Continue with the remaining tables.
      console.error(`\n${benchCase.title}, ${workload.title}: could not be measured\n`, error)
      process.exitCode = 1
    }
  }
  if (values.publish || values.report) await writePage()
}

if (values.help) console.log(USAGE)
else await main()
