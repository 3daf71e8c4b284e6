/** The scenes of the default demo. Each function returns whether the lock provided mutual exclusion. */
import { mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { monotonicMs } from './jobs.ts'
import { printHeading, printVerdict } from './output.ts'
import { LOCK_TTL_MS, removeFolder } from './store.ts'
import type { Worker } from './workers.ts'

/** Two workers request the same lock at the same time, and hold it one after the other. */
export async function showTurns(workers: readonly Worker[], workMs: number): Promise<boolean> {
  printHeading(
    '1  Two workers take turns',
    `A and B each need the same lock for ${workMs} ms of work.`,
    `The lock expires after ${LOCK_TTL_MS} ms unless its holder renews it.`,
  )
  const job = { type: 'hold', workMs, sceneStartMs: monotonicMs() } as const
  const workIntervals = await Promise.all(
    workers.slice(0, 2).map(async (worker) => ({ name: worker.name, ...(await worker.run(job)) })),
  )
  const [first, second] = workIntervals.sort((a, b) => a.startMs - b.startMs)
  console.log()
  if (first === undefined || second === undefined || second.startMs < first.endMs)
    return printVerdict(false, 'both workers held the lock at the same time')
  const gapMs = (second.startMs - first.endMs).toFixed(1)
  return printVerdict(true, `${second.name} acquired the lock ${gapMs} ms after ${first.name} finished`)
}

/** All workers increment a counter in a temporary file, first without the lock and then with it. */
export async function showCounter(workers: readonly Worker[], increments: number): Promise<boolean> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-demo-'))
  const file = join(folder, 'counter')
  const expectedCount = workers.length * increments

  async function runRound(useLock: boolean): Promise<boolean> {
    await writeFile(file, '0')
    console.log(useLock ? '\n  with the lock' : '  without the lock')
    await Promise.all(workers.map((worker) => worker.run({ type: 'count', file, increments, useLock })))
    const actualCount = Number(await readFile(file, 'utf8'))
    const lostUpdates = expectedCount - actualCount
    const outcome = lostUpdates === 0 ? 'none lost' : `${lostUpdates} updates lost`
    return printVerdict(lostUpdates === 0, `expected ${expectedCount}, got ${actualCount}: ${outcome}`)
  }

  try {
    printHeading(
      '2  A shared counter',
      `${workers.length} workers increment the number in ${file}, ${increments} times each.`,
      'An increment reads the number, pauses for 1 ms, and writes the number plus one.',
    )
    await runRound(false)
    return await runRound(true)
  } finally {
    await removeFolder(folder)
  }
}

/** A holder re-enters its lock, while a listener that it triggers has to wait. */
export async function showReentry([worker]: readonly Worker[]): Promise<boolean> {
  printHeading(
    '3  Re-entry',
    'A holds the lock of an account with 100 in it. It emits an event whose listener withdraws a fee,',
    'and then takes the lock again with { within: lease } to withdraw 50.',
  )
  const result = await worker?.run({ type: 'reenter' })
  console.log()
  return result?.balance === 40
    ? printVerdict(true, 'the holder re-entered, and the listener waited for its turn')
    : printVerdict(false, `an update was lost: 100 - 50 - 10 gave ${String(result?.balance)}`)
}
