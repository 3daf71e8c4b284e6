/** The process of one job: it receives the job, runs it and sends back the outcome. */
import { once } from 'node:events'
import { runInProcess, type Job, type JobReply } from './jobs.js'

// The exit handlers stop servers and workers, and remove temporary folders.
for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(event, () => process.exit(130))

const [job] = (await once(process, 'message')) as [Job]
const reply = await runInProcess(job).then(
  (outcome): JobReply => ({ outcome }),
  (error: unknown): JobReply => ({ error }),
)
process.send?.(reply, () => process.exit(0))
