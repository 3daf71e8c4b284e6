/** Reads and writes the published results in bench/results/, which has one file for each case. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { format, type FormatConfig } from 'oxfmt'
import type { RedisServer } from '../../test/support/server.ts'
import type { Case } from '../support/case.ts'
import type { Table } from '../support/table.ts'

export const ROOT = new URL('../../', import.meta.url)

/** The result of a workload, with when and on what it was measured. */
export interface Result extends Table {
  readonly title: string
  readonly date: string
  /** The version of Holdfast. */
  readonly version: string
  readonly setup: string
}

function readJson(path: string): unknown {
  return JSON.parse(readFileSync(new URL(path, ROOT), 'utf8'))
}

/** Returns the version of the package in a folder, which is Holdfast's own by default. */
export function readVersion(folder = '.'): string {
  return (readJson(`${folder}/package.json`) as { version: string }).version
}

/** Formats a file as the repository's format check expects, and wraps its paragraphs. */
export async function formatFile(path: string, text: string): Promise<string> {
  const config = readJson('.oxfmtrc.json') as FormatConfig
  const { code, errors } = await format(path, text, { ...config, proseWrap: 'always' })
  if (errors[0] !== undefined) throw new Error(`Cannot format ${path}: ${errors[0].message}`)
  return code
}

export function loadResults({ name }: Case): readonly Result[] {
  const path = `bench/results/${name}.json`
  return existsSync(new URL(path, ROOT)) ? (readJson(path) as Result[]) : []
}

/** Replaces the result of one workload, and drops those of workloads that no longer exist. */
export function replaceResult(
  { workloads }: Case,
  results: readonly Result[],
  result: Result,
): readonly Result[] {
  return workloads.flatMap(({ title }) => [result, ...results].find((each) => each.title === title) ?? [])
}

export async function saveResult(benchCase: Case, result: Result): Promise<void> {
  const path = `bench/results/${benchCase.name}.json`
  const results = replaceResult(benchCase, loadResults(benchCase), result)
  writeFileSync(new URL(path, ROOT), await formatFile(path, JSON.stringify(results)))
}

/** Names the machine, and the versions of Node.js, Redis, the clients and the peers. */
export async function describeSetup(server: RedisServer): Promise<string> {
  const redisVersion = /^redis_version:(\S+)/m.exec(String(await server.send('INFO', 'server')))?.[1]
  const clients = ['ioredis', 'redis', 'pg', 'mysql2'].map(
    (name) => `${name}@${readVersion(`node_modules/${name}`)}`,
  )
  const { dependencies } = readJson('bench/package.json') as { dependencies: Record<string, string> }
  const peers = Object.entries(dependencies)
    .filter(([name]) => !name.startsWith('vega'))
    .map(([name, version]) => `${name}@${version}`)
  const platform = [
    `${cpus().length} cores`,
    `Node ${process.versions.node}`,
    `Redis ${redisVersion ?? 'unknown'}`,
  ]
  return [...platform, ...clients, ...peers].join(', ')
}
