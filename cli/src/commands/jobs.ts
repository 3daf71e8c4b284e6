import type { Holdfast, JobStatus } from 'holdfast'
import { withInspection } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { jobNamed } from '../find-lock.ts'
import { describeProcess } from '../output/locks.ts'
import { log, logIfInteractive, print } from '../output/print.ts'
import { withScanNotice } from '../output/scan-notice.ts'
import { formatTable, printRows } from '../output/table.ts'
import { formatDuration, formatJson, quoted } from '../output/text.ts'
import type { OutputOptions } from './inspect.ts'

interface JobsOptions extends OutputOptions {
  /** In seconds. */
  readonly maxAge?: number
  readonly reset?: true
}

const HEADINGS = ['NAME', 'TICK', 'OUTCOME', 'ATTEMPT', 'STARTED', 'TOOK', 'RUN BY', 'LAST SUCCESS']

/** Lists the jobs, checks their last success, or resets one. @throws Exit */
export async function jobs(pattern: string | undefined, options: JobsOptions): Promise<void> {
  if (options.reset === true) return reset(pattern, options)
  const statuses = await withInspection(options, (holdfast) => findJobs(holdfast, pattern))
  const noMatch = pattern === undefined ? 'No job has run' : `No job matches ${quoted(pattern)}`
  if (options.json === true) for (const job of statuses) print(formatJson(job))
  else if (!process.stdout.isTTY) printRows(statuses.map((job) => rowOf(job, formatTime)))
  else if (statuses.length > 0)
    print(
      formatTable(
        HEADINGS,
        statuses.map((job) => rowOf(job, formatAge)),
      ),
    )
  if (options.maxAge !== undefined) {
    const oldestMs = Date.now() - options.maxAge * 1_000
    const overdue = statuses.filter(({ lastSuccessAt = -Infinity }) => lastSuccessAt < oldestMs)
    if (statuses.length === 0) throw new Exit(EXIT_CODES.busy, noMatch)
    if (overdue.length > 0) throw new Exit(EXIT_CODES.busy, overdue.map(describeLastSuccess).join('; '))
  } else if (statuses.length === 0) logIfInteractive(noMatch)
}

/** A name such as `sync[eu]` is also a pattern, which does not match that name. */
async function findJobs(holdfast: Holdfast, pattern: string | undefined): Promise<readonly JobStatus[]> {
  const job = pattern !== undefined && /[\\*?[]/.test(pattern) ? await jobNamed(holdfast, pattern) : undefined
  return job === undefined ? withScanNotice(holdfast.jobs({ pattern })) : [job]
}

async function reset(name: string | undefined, options: JobsOptions): Promise<void> {
  if (name === undefined) throw new Exit(EXIT_CODES.usage, '--reset needs the name of a job')
  const wasRunning = await withInspection(options, async (holdfast, storeDescription) => {
    const job = await jobNamed(holdfast, name)
    if (!(await holdfast.resetJob(name)))
      throw new Exit(EXIT_CODES.busy, `No job is named ${quoted(name)} (${storeDescription})`)
    return job?.outcome === 'running'
  })
  if (options.json === true) print(formatJson({ name, reset: true }))
  else if (wasRunning)
    log(
      `${quoted(name)} was reset during a run. Calls are skipped until that run ends, and its outcome will not be recorded`,
    )
  else log(`${quoted(name)} was reset: the next call that finds its lock free runs it`)
}

function rowOf(job: JobStatus, format: (timeMs: number) => string): readonly string[] {
  const { name, tick, outcome, attempt, startedAt, endedAt, process, lastSuccessAt } = job
  return [
    name,
    formatTime(tick),
    outcome,
    String(attempt ?? ''),
    startedAt === undefined ? '' : format(startedAt),
    startedAt === undefined || endedAt === undefined ? '' : formatDuration(endedAt - startedAt),
    process === undefined ? '' : describeProcess({ process, owner: undefined }),
    lastSuccessAt === undefined ? '' : format(lastSuccessAt),
  ]
}

function describeLastSuccess({ name, lastSuccessAt }: JobStatus): string {
  return `${quoted(name)} ${lastSuccessAt === undefined ? 'has no success on record' : `last succeeded ${formatAge(lastSuccessAt)}`}`
}

function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString().replace('.000', '')
}

function formatAge(timeMs: number): string {
  return `${formatDuration(Date.now() - timeMs)} ago`
}
