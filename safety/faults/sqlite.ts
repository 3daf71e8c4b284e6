/** Faults that depend on the write lock of a SQLite file. A worker that is stopped with it blocks all other writers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { now } from '../history/journal.ts'
import type { WorkerSlot } from '../runner/worker-slot.ts'
import type { SqliteTopology } from '../topologies/sqlite.ts'
import { longFaultDurationMs, topologyFault, type Fault, type FaultContext } from './fault.ts'

/** No running worker keeps the write lock for this long. */
const LONGEST_WRITE_MS = 150
const CATCH_TIMEOUT_MS = 30_000

/** Affects only its victim, so it excuses no other worker's expired lease. */
export const stopBetweenWrites: Fault = {
  name: 'worker stopped between writes',
  on: 'worker',
  inject: async (context, victim) => {
    await stopOutsideWrite(context.topology as SqliteTopology, victim)
    await sleep(longFaultDurationMs(context))
    victim.resume()
  },
}

const stopWriter = topologyFault(
  'sqlite',
  'worker stopped in the middle of a write',
  async (file, context) => {
    const writer = await stopDuringWrite(file, context)
    await sleep(longFaultDurationMs(context))
    writer.resume()
  },
)

const killWriter = topologyFault(
  'sqlite',
  'worker killed in the middle of a write',
  async (file, context) => {
    const writer = await stopDuringWrite(file, context)
    await writer.kill()
    await writer.start()
  },
)

/**
 * Stops and resumes random workers until one is stopped while it has the write lock, and returns that worker. It
 * may be anywhere in its transaction, including inside SQLite's commit.
 */
async function stopDuringWrite(file: SqliteTopology, { workers, random }: FaultContext): Promise<WorkerSlot> {
  for (const endAt = now() + CATCH_TIMEOUT_MS; now() < endAt;) {
    await sleep(1)
    if (!file.isWriteLocked()) continue
    const worker = random.pick(workers)
    worker.stop()
    if (await staysWriteLocked(file)) return worker
    worker.resume()
  }
  throw new Error('no worker could be stopped in the middle of a write')
}

export async function stopOutsideWrite(
  file: SqliteTopology,
  worker: Pick<WorkerSlot, 'stop' | 'resume'>,
): Promise<void> {
  for (const endAt = now() + CATCH_TIMEOUT_MS; now() < endAt;) {
    worker.stop()
    // The worker can still begin a write until the signal arrives.
    await sleep(1)
    if (!(await staysWriteLocked(file))) return
    worker.resume()
    await sleep(LONGEST_WRITE_MS)
  }
  throw new Error('the worker could not be stopped between writes')
}

async function staysWriteLocked(file: SqliteTopology): Promise<boolean> {
  for (let probes = 0; probes < LONGEST_WRITE_MS; probes++) {
    if (!file.isWriteLocked()) return false
    await sleep(1)
  }
  return true
}

export const SQLITE_FAULTS = { stopWriter, killWriter } as const
