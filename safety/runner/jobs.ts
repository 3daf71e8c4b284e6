/**
 * Runs jobs. A job tests one deployment or one mutant. Parallel jobs each get their own process: checking a
 * history blocks the event loop for seconds, which would stall the proxies of the other jobs.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { Deployment } from './deployments.ts'
import type { RunOptions } from './arguments.ts'
import { MUTANTS } from '../mutants.ts'
import { runMutant, runDeployment, type Outcome } from './trials.ts'

export type Job = { readonly options: RunOptions } & (
  | { readonly deployment: Deployment }
  | { readonly mutant: string }
)

/** The message that a job's child process sends back. */
export type JobReply = { readonly outcome: Outcome | undefined } | { readonly error: unknown }

/** Runs a job, in a child process if jobs run in parallel. Resolves to undefined if there was nothing to run. */
export function runJob(job: Job): Promise<Outcome | undefined> {
  return job.options.concurrency === 1 ? runInProcess(job) : runInChild(job)
}

export async function runInProcess(job: Job): Promise<Outcome | undefined> {
  if ('deployment' in job) return runDeployment(job.deployment, job.options)
  const mutant = MUTANTS.find(({ name }) => name === job.mutant)
  return mutant && runMutant(mutant, job.options)
}

async function runInChild(job: Job): Promise<Outcome | undefined> {
  const child = fork(new URL('job-process.ts', import.meta.url), { serialization: 'advanced' })
  const replies: JobReply[] = []
  child.on('message', (reply) => replies.push(reply as JobReply))
  child.send(job)
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null]
  const [reply] = replies
  if (reply === undefined)
    throw new Error(`the job's process exited without a result (${String(signal ?? code)})`)
  if ('error' in reply) throw reply.error
  return reply.outcome
}
