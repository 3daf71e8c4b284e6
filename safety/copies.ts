/** Replicas that take a whole new copy of their primary's data, slowly, as where there is much of it. */
import { eventually } from '../test/support/eventually.js'
import type { RedisServer } from '../test/support/server.js'

/** Longer than any lease may keep a lock closed: whoever waits for such replicas is seen to. */
const COPY_MS = 8_000
const COPIED_WITHIN_MS = 90_000

/** Resolves when none of its replicas is in step any more. They get their copies together. */
export async function copyAnew(primary: RedisServer): Promise<void> {
  await slowCopies(primary)
  // What they know of the past is of no use to them then.
  await primary.send('DEBUG', 'CHANGE-REPL-ID')
  await primary.send('CLIENT', 'KILL', 'TYPE', 'replica')
  const begun = async (): Promise<boolean> => {
    const info = String(await primary.send('INFO', 'replication'))
    return /state=(?!online)/.test(info) && !info.includes('state=online')
  }
  await eventually(begun, 'replicas that take a copy')
}

/** Resolves when so many replicas are in step again. */
export async function copied(primary: RedisServer, replicas: number): Promise<void> {
  const inStep = async (): Promise<boolean> =>
    String(await primary.send('INFO', 'replication')).split('state=online').length > replicas
  await eventually(inStep, 'replicas with a whole copy', COPIED_WITHIN_MS)
  await quickCopies(primary)
}

/** Whoever asks a primary for a copy from now on has it after some seconds. */
export async function slowCopies(primary: RedisServer): Promise<void> {
  const keys = Math.max(1, Number(await primary.send('DBSIZE')))
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', 1)
  await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', Math.ceil((COPY_MS * 1_000) / keys))
}

/** Restores the settings, and resolves when the replicas also have what was written during the copy. */
export async function quickCopies(primary: RedisServer): Promise<void> {
  await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', 0)
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', 0)
  await caughtUp(primary)
}

/** A replica is listed as online as soon as its copy is sent. Promoting it then loses all writes since the snapshot. */
async function caughtUp(primary: RedisServer): Promise<void> {
  const info = async (): Promise<string> => String(await primary.send('INFO', 'replication'))
  const written = Number(/^master_repl_offset:(\d+)/m.exec(await info())?.[1])
  const confirmed = async (): Promise<boolean> =>
    [...(await info()).matchAll(/,offset=(\d+)/g)].every(([, offset]) => Number(offset) >= written)
  await eventually(confirmed, 'replicas that have caught up', COPIED_WITHIN_MS)
}
