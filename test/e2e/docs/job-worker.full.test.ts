/** Runs the queue worker of docs/jobs.md with real BullMQ retries. */
import { readFileSync } from 'node:fs'
import { runInThisContext } from 'node:vm'
import { Queue, Worker, type Processor } from 'bullmq'
import ts from 'typescript'
import { expect, test } from 'vitest'
import type { Holdfast, JobLease } from '../../../src/index.js'
import { openFixture } from '../../faults/support/fixture.js'
import { eventually } from '../../support/eventually.js'

const manual = readFileSync(new URL('../../../docs/jobs.md', import.meta.url), 'utf8')
const recipe = /^async function processJob.*?^}$/ms.exec(manual)?.[0] ?? ''
const createProcessor = runInThisContext(
  ts.transpile(`(holdfast, sendReport) => ${recipe}`, { target: ts.ScriptTarget.ESNext }),
) as (holdfast: Holdfast, sendReport: (lease: JobLease) => void) => Processor

test.for([
  { failures: 2, state: 'completed' },
  { failures: 3, state: 'failed' },
])('a job that fails $failures times ends as $state', async ({ failures, state }) => {
  await using fixture = await openFixture()
  const connection = { host: '127.0.0.1', port: fixture.port }
  const processJob = createProcessor(fixture.holdfast(), ({ tick }) => {
    if (tick.attempt <= failures) throw new Error('The report failed')
  })
  const queue = new Queue('reports', { connection })
  const worker = new Worker('reports', processJob, { connection })
  fixture.defer(() => queue.close())
  fixture.defer(() => worker.close())
  // The second job delivers the same tick again.
  for (let delivery = 1; delivery <= 2; delivery++) {
    const job = await queue.add('report', {}, { attempts: 5, timestamp: 1_000 })
    await eventually(async () => ['completed', 'failed'].includes(await job.getState()), 'the job ends')
    expect(await job.getState()).toBe(state)
  }
})
