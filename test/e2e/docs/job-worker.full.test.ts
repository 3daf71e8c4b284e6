/** Runs the queue worker of docs/jobs.md with real BullMQ retries. */
import { readFileSync } from 'node:fs'
import { runInThisContext } from 'node:vm'
import { Queue, Worker, type Processor } from 'bullmq'
import ts from 'typescript'
import { expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import { openFixture } from '../../faults/support/fixture.js'
import { eventually } from '../../support/eventually.js'

const manual = readFileSync(new URL('../../../docs/jobs.md', import.meta.url), 'utf8')
const recipe = /^async function processJob.*?^}$/ms.exec(manual)?.[0] ?? ''
const createProcessor = runInThisContext(
  ts.transpile(`(holdfast, sendReport) => ${recipe}`, { target: ts.ScriptTarget.ESNext }),
) as (holdfast: Holdfast, sendReport: () => void) => Processor

test.for([
  { failures: 2, completed: 5 },
  { failures: Infinity, completed: 0 },
])(
  'of jobs from one millisecond, only those that ran are completed ($failures failures)',
  async ({ failures, completed }) => {
    await using fixture = await openFixture()
    const connection = { host: '127.0.0.1', port: fixture.port }
    let [calls, sent] = [0, 0]
    const processJob = createProcessor(fixture.holdfast(), () => {
      if (++calls <= failures) throw new Error('The report failed')
      sent++
    })
    const queue = new Queue('reports', { connection })
    const worker = new Worker('reports', processJob, { connection })
    fixture.defer(() => queue.close())
    fixture.defer(() => worker.close())
    const job = { name: 'report', data: {}, opts: { attempts: 3, timestamp: Date.now() } }
    await queue.addBulk(Array.from({ length: 5 }, () => job))
    await eventually(
      async () => (await queue.getJobCountByTypes('completed', 'failed')) === 5,
      'all jobs end',
    )
    expect([sent, await queue.getCompletedCount()]).toEqual([completed, completed])
  },
)
