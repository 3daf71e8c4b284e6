/** Measures the start-up time and memory that the CLI adds to a command. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { rootCertificates } from 'node:tls'
import { fileURLToPath } from 'node:url'
import {
  formatEstimate,
  mergeFindings,
  type BenchContext,
  type Case,
  type Findings,
} from '../support/case.js'
import { atMost } from '../support/aims.js'
import { estimate, ratios, shuffled } from '../support/statistics.js'

const CLI_PATH = fileURLToPath(new URL('../../cli/dist/holdfast.js', import.meta.url))
const ROUND_MULTIPLIER = 4
const MAX_RATIO_TO_BARE_NODE = 3
const KIB_PER_MIB = 1_024

/** The baseline: a minimal command wrapper that uses only ioredis. */
const MINIMAL_WRAPPER_SOURCE = `
  const { Redis } = require(${JSON.stringify(createRequire(CLI_PATH).resolve('ioredis'))})
  const redis = new Redis(process.env.HOLDFAST_URL)
  redis.set('bench:minimal', 1, 'NX').then(async () => {
    require('node:child_process').spawnSync('true')
    await redis.del('bench:minimal')
    redis.disconnect()
  })`

const CONTENDERS = {
  node: { title: '`node -e 0`', args: ['-e', '0'] },
  minimal: { title: 'only ioredis: `SET NX`, `true`, `DEL`', args: ['-e', MINIMAL_WRAPPER_SOURCE] },
  run: { title: '`holdfast run x -- true`', args: [CLI_PATH, 'run', 'bench:cli', '--', 'true'] },
} as const
const CONTENDER_NAMES = ['node', 'minimal', 'run'] as const

/**
 * A shell script that prints the memory use of two processes: the `holdfast` CLI, and the child process (the
 * guardian) through which the CLI runs a command. Works only on Linux.
 */
const PRINT_MEMORY_SCRIPT = `read -r _ _ _ guardian _ </proc/$PPID/stat; read -r _ _ _ supervisor _ </proc/$guardian/stat
  cat /proc/$guardian/status /proc/$supervisor/status`

/** Runs Node as cron would, without a terminal, and returns its output. */
async function runNode(args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
  const child = spawn(process.execPath, args, { env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] })
  const [output] = await Promise.all([text(child.stdout), once(child, 'close')])
  if (child.exitCode !== 0) throw new Error(`node ${args.join(' ')} failed`)
  return output
}

async function measureStartUp({ rounds }: BenchContext, env: NodeJS.ProcessEnv): Promise<Findings> {
  const certificateLabel = `${'NODE_EXTRA_CA_CERTS' in env ? 'with' : 'without'} \`NODE_EXTRA_CA_CERTS\``
  const timesMsByContender = { node: [] as number[], minimal: [] as number[], run: [] as number[] }
  // Run each contender once without measuring, to warm the caches of the file system, the server and Node.
  for (const name of CONTENDER_NAMES) await runNode(CONTENDERS[name].args, env)
  for (let round = 0; round < rounds * ROUND_MULTIPLIER; round++)
    for (const name of shuffled(CONTENDER_NAMES, round)) {
      const startedAt = performance.now()
      await runNode(CONTENDERS[name].args, env)
      timesMsByContender[name].push(performance.now() - startedAt)
    }
  const ratioToBareNode = (name: keyof typeof timesMsByContender) =>
    estimate(ratios(timesMsByContender[name], timesMsByContender.node))
  const aimLabel = `${CONTENDERS.run.title} ≤ ${MAX_RATIO_TO_BARE_NODE} × ${CONTENDERS.node.title}, ${certificateLabel}`
  const rows = CONTENDER_NAMES.map(
    (name) =>
      [
        CONTENDERS[name].title,
        formatEstimate(estimate(timesMsByContender[name]), 0),
        formatEstimate(ratioToBareNode(name)),
      ] as const,
  )
  return {
    aims: [atMost(aimLabel, ratioToBareNode('run'), MAX_RATIO_TO_BARE_NODE)],
    tables: [{ title: `Start-up ${certificateLabel}`, columns: ['ms', '× `node -e 0`'], rows }],
    charts: [],
    raw: { condition: certificateLabel, times: timesMsByContender },
  }
}

async function measureMemory({ rounds }: BenchContext, env: NodeJS.ProcessEnv): Promise<Findings> {
  const procStatusTexts: string[] = []
  for (let round = 0; round < rounds; round++)
    procStatusTexts.push(await runNode([CLI_PATH, 'run', 'bench:cli', '-c', PRINT_MEMORY_SCRIPT], env))
  const totalMibPerRun = (field: string): number[] =>
    procStatusTexts.map((status) => sumStatusFieldMib(status, field))
  const [residentMib, anonymousMib] = [totalMibPerRun('VmRSS'), totalMibPerRun('RssAnon')]
  const rows = [
    ['resident', formatEstimate(estimate(residentMib), 0)],
    ['not shared with other processes', formatEstimate(estimate(anonymousMib), 0)],
  ] as const
  return {
    aims: [],
    tables: [{ title: 'Memory of `holdfast` and its guardian', columns: ['MiB'], rows }],
    charts: [],
    raw: { resident: residentMib, anonymous: anonymousMib },
  }
}

/**
 * Sums a memory field, such as VmRSS, over the CLI process and its guardian child process. `status` contains
 * the /proc/PID/status files of both. Returns MiB.
 */
function sumStatusFieldMib(status: string, field: string): number {
  const values = [...status.matchAll(new RegExp(`^${field}:\\s*(\\d+) kB`, 'gm'))]
  if (values.length !== 2) throw new Error(`Expected ${field} of two processes, but found ${values.length}`)
  return values.reduce((sum, [, kib]) => sum + Number(kib), 0) / KIB_PER_MIB
}

export const commandLine: Case = {
  name: 'cli',
  title: 'The command line',
  description:
    'Measures elapsed times on Redis, in interleaved rounds. `NODE_EXTRA_CA_CERTS` slows down every start of Node.js, which lowers the ratio, so the case runs with and without it.',
  async run(bench): Promise<Findings> {
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-bench-'))
    const certificatesFile = join(folder, 'certificates.pem')
    const env = { PATH: process.env['PATH'], HOLDFAST_URL: bench.server.url, XDG_CACHE_HOME: folder }
    try {
      writeFileSync(certificatesFile, rootCertificates.join('\n'))
      return mergeFindings([
        await measureStartUp(bench, env),
        await measureStartUp(bench, { ...env, NODE_EXTRA_CA_CERTS: certificatesFile }),
        await measureMemory(bench, env),
      ])
    } finally {
      rmSync(folder, { recursive: true })
    }
  },
}
