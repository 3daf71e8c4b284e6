import { randomUUID } from 'node:crypto'
import type { TrialFailure } from '../../../engine/examination.js'
import { hasCode } from '../client/errors.js'
import type { Session } from '../client/session.js'
import { messageOf } from './asked.js'

const NO_DATA = Buffer.alloc(0)

/**
 * Acquires, renews and releases a lock with the requests that a real one uses. Resolves to undefined if that works.
 * If `root` is missing, the trial runs in its closest ancestor, where the first real lock would have to create it.
 */
export async function tryLock(session: Session, root: string): Promise<TrialFailure | undefined> {
  try {
    await takeAndRelease(session, `${root}/~doctor-${randomUUID()}`)
    return undefined
  } catch (error) {
    if (hasCode(error, 'NoNode') && root !== '') return tryLock(session, root.slice(0, root.lastIndexOf('/')))
    const kind = hasCode(error, 'NoAuth') ? 'acl' : hasCode(error, 'QuotaExceeded') ? 'quota' : 'other'
    return { kind, parent: root === '' ? '/' : root, why: messageOf(error) }
  }
}

async function takeAndRelease(session: Session, parent: string): Promise<void> {
  await session.create(parent, NO_DATA, 'container')
  try {
    const { path } = await session.create(
      `${parent}/lock-`,
      Buffer.from(randomUUID()),
      'ephemeral-sequential',
    )
    await session.children(parent)
    await session.multi([{ op: 'check', path }])
    await session.delete(path)
  } finally {
    // Locks do not need the DELETE permission on the root: the server removes a container once its last child is gone.
    await session.delete(parent).catch(() => undefined)
  }
}
