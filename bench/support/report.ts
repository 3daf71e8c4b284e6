/** What was measured, as files: raw figures, pictures, the page in docs/, and all figures as tables. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { format, resolveConfig } from 'prettier'
import { findRedisServer } from '../../tools/servers/redis-server.mjs'
import type { Case, Findings } from './case.js'
import { aims, figures, pictures, renewed, type Circumstances, type Result } from './pages.js'

const ROOT = new URL('../../', import.meta.url)
const RESULTS = new URL('bench/results/', ROOT)
const PAGE = new URL('docs/benchmarks.md', ROOT)
const AIMS = new URL('bench/aims.md', ROOT)
const FIGURES = new URL('bench/figures.md', ROOT)
const PICTURES = new URL('docs/benchmarks/', ROOT)

function versionOf(file: string): string {
  return (JSON.parse(readFileSync(new URL(file, ROOT), 'utf8')) as { version: string }).version.replace(
    /^v/,
    '',
  )
}

function peers(): readonly string[] {
  const { dependencies } = JSON.parse(readFileSync(new URL('bench/package.json', ROOT), 'utf8')) as {
    dependencies: Record<string, string>
  }
  return Object.entries(dependencies)
    .filter(([name]) => !name.startsWith('vega'))
    .map(([name, version]) =>
      version.startsWith('npm:') ? version.slice('npm:'.length) : `${name}@${version}`,
    )
}

function runInfo(command: string): Circumstances {
  const { stdout } = spawnSync(findRedisServer() ?? '', ['--version'], { encoding: 'utf8' })
  const server = /v=(\S+)/.exec(stdout)?.[1] ?? 'unknown'
  const clients = ['ioredis', 'redis', 'pg', 'mysql2'].map(
    (name) => `${name}@${versionOf(`node_modules/${name}/package.json`)}`,
  )
  return {
    command,
    date: new Date().toISOString().slice(0, 10),
    versions: [`Node ${process.versions.node}`, `Redis ${server}`, ...clients, ...peers()].join(', '),
    machine: `${cpus().length} cores`,
  }
}

/** Keeps what a case found, until it is measured again. */
export function saveResult(name: string, findings: Findings, command: string): void {
  mkdirSync(RESULTS, { recursive: true })
  const result: Result = { runInfo: runInfo(command), findings }
  writeFileSync(new URL(`${name}.json`, RESULTS), JSON.stringify(result, null, 1))
}

/** Removes the result of a case, so that no report takes it for a newer one. */
export function deleteResult(name: string): void {
  rmSync(new URL(`${name}.json`, RESULTS), { force: true })
}

function read(name: string): Result | undefined {
  const file = new URL(`${name}.json`, RESULTS)
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Result) : undefined
}

/** Writes the pages from the newest results of every case, and draws its pictures. */
export async function report(cases: readonly Case[]): Promise<void> {
  const { draw } = await import('./chart.mjs')
  const results = new Map(cases.map((one) => [one, read(one.name)]))
  mkdirSync(PICTURES, { recursive: true })
  for (const result of results.values())
    for (const chart of result?.findings.charts ?? [])
      writeFileSync(new URL(`${chart.file}.svg`, PICTURES), `${await draw(chart)}\n`)
  const renew = async (
    file: URL,
    sectionOf: (one: Case, result: Result) => string | undefined,
  ): Promise<void> => {
    const page = renewed(readFileSync(file, 'utf8'), cases, (one) => {
      const result = results.get(one)
      return result && sectionOf(one, result)
    })
    const options = { ...(await resolveConfig(file)), parser: 'markdown', proseWrap: 'always' } as const
    writeFileSync(file, await format(page, options))
  }
  await renew(PAGE, (one, { findings }) => pictures(one, findings))
  await renew(AIMS, (one, { findings }) => aims(one, findings))
  await renew(FIGURES, figures)
  console.log(
    `\nwritten: docs/benchmarks.md with ${readdirSync(PICTURES).length} pictures, bench/aims.md, bench/figures.md`,
  )
}
