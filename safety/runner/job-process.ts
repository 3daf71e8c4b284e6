/**
 * Entry point of the child process that tests one deployment or mutant. The process receives the job over
 * IPC, runs it and sends back the outcome.
 */
import { runInProcess, type Job, type JobReply } from './jobs.ts'

// Exit explicitly, so that the exit handlers stop the servers and workers and remove the temporary folders.
for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.once(event, () => process.exit(130))

const job = await new Promise<Job>((resolve) => process.once('message', resolve))
const reply = await runInProcess(job).then(
  (outcome): JobReply => ({ outcome }),
  (error: unknown): JobReply => ({ error }),
)
process.send?.(reply, () => process.exit(0))
