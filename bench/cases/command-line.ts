/** What the command line adds to a command: start-up time and memory. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { interval, type Bench, type Case, type Findings } from '../support/case.js'
import { atMost } from '../support/claims.js'
import { estimate, ratios, shuffled } from '../support/statistics.js'

const PROGRAM = fileURLToPath(new URL('../../cli/dist/holdfast.js', import.meta.url))
const MORE_ROUNDS = 4
const MAX_RATIO = 3
const KIB = 1_024

/** Prints the memory of the command's parent, which is the guardian, and of the guardian's parent. Linux only. */
const MEMORY = 'read -r _ _ _ supervisor _ </proc/$PPID/stat; cat /proc/$PPID/status /proc/$supervisor/status'

const node = (args: readonly string[], env: NodeJS.ProcessEnv) =>
  promisify(execFile)(process.execPath, args, { env })

interface Times {
  readonly node: number[]
  readonly run: number[]
}

async function sideBySide({ server, rounds }: Bench, env: NodeJS.ProcessEnv): Promise<Times> {
  const args = { node: ['-e', '0'], run: [PROGRAM, '--url', server.url, 'run', 'bench:cli', '--', 'true'] }
  const times: Times = { node: [], run: [] }
  for (let round = 0; round < rounds * MORE_ROUNDS; round++)
    for (const name of shuffled(['node', 'run'] as const, round)) {
      const begun = performance.now()
      await node(args[name], env)
      times[name].push(performance.now() - begun)
    }
  return times
}

/** The sum of a field of /proc/PID/status over both processes, in MiB. */
function total(status: string, field: string): number {
  const values = [...status.matchAll(new RegExp(`^${field}:\\s*(\\d+) kB`, 'gm'))]
  if (values.length !== 2) throw new Error(`Expected ${field} of two processes, but found ${values.length}`)
  return values.reduce((sum, [, kib]) => sum + Number(kib), 0) / KIB
}

export const commandLine: Case = {
  name: 'cli',
  title: 'The command line',
  about: 'Elapsed times on Redis, in alternation.',
  async run(bench): Promise<Findings> {
    const env = { PATH: process.env['PATH'] }
    // Extra certificates slow down every start of Node, which flatters the ratio, so they get their own figure.
    const certificates = process.env['NODE_EXTRA_CA_CERTS']
    const settings = [
      { label: '', env },
      ...(certificates === undefined
        ? []
        : [{ label: ', with `NODE_EXTRA_CA_CERTS`', env: { ...env, NODE_EXTRA_CA_CERTS: certificates } }]),
    ]
    const measured = []
    for (const setting of settings)
      measured.push({ label: setting.label, ...(await sideBySide(bench, setting.env)) })
    const statuses: string[] = []
    for (let round = 0; round < bench.rounds; round++)
      statuses.push(
        (await node([PROGRAM, '--url', bench.server.url, 'run', 'bench:cli', '-c', MEMORY], env)).stdout,
      )
    const memory = (field: string): string => interval(estimate(statuses.map((one) => total(one, field))), 0)
    const rows: readonly (readonly [string, string])[] = [
      ...measured.flatMap(({ label, node, run }) => [
        [`\`node -e 0\`${label}, ms`, interval(estimate(node), 0)] as const,
        [`\`holdfast run x -- true\`${label}, ms`, interval(estimate(run), 0)] as const,
      ]),
      ['resident memory of `holdfast` and its guardian, MiB', memory('VmRSS')],
      ['the part of it that is not shared with other processes, MiB', memory('RssAnon')],
    ]
    return {
      claims: measured.map(({ label, node, run }) =>
        atMost(
          `\`holdfast run x -- true\` ≤ ${MAX_RATIO} × \`node -e 0\`${label}`,
          estimate(ratios(run, node)),
          MAX_RATIO,
        ),
      ),
      tables: [{ title: 'One run', columns: ['median (95 %)'], rows }],
      charts: [],
      raw: { measured },
    }
  },
}
