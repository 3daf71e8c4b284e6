import { EngineError, type Delivery } from '../../../engine/engine.ts'
import type { QueueEntryKind } from '../../../engine/model/sequence-queue.ts'
import type {
  AcquireReply,
  BadTokenReply,
  FairOperation,
  FencedOperation,
  ForceReleaseRequest,
  ForceReleaseReply,
  Handlers,
  LockOperation,
  HandOffRequest,
  HandOffReply,
  ReadWriteOperation,
  ReleaseRequest,
  ReleaseReply,
} from '../../../engine/operations.ts'
import type { QueueLocks, AcquireResult } from './locks.ts'
import type { QueueInspector } from './inspector.ts'

/** The services that the lock handlers call. */
export interface LockServices {
  readonly locks: QueueLocks
  readonly inspector: QueueInspector
}

type HandlerTable<O extends LockOperation | FairOperation | FencedOperation | ReadWriteOperation> = Handlers<
  O,
  [Delivery, LockServices],
  true
>
type Handler<O, R> = (operation: O, delivery: Delivery, services: LockServices) => Promise<R>
type GrantedResult = Extract<AcquireResult, { readonly outcome: 'granted' }>

const LOCK_DEFAULTS = { kind: 'lock', tokens: false, waits: true } as const
const READ_DEFAULTS = { ...LOCK_DEFAULTS, kind: 'read' } as const
const WRITE_DEFAULTS = { ...LOCK_DEFAULTS, kind: 'write' } as const
const FENCED_DEFAULTS = { ...LOCK_DEFAULTS, tokens: true } as const

/** The operations of the re-entrant lock. */
export const lockHandlers: HandlerTable<LockOperation> = {
  'lock.acquire': async (operation, delivery, { locks }) =>
    stripToken(await locks.acquire({ ...LOCK_DEFAULTS, ...operation }, delivery)),
  'lock.leave': (operation, _, { locks }) =>
    Promise.resolve({ outcome: locks.lowerCount({ ...LOCK_DEFAULTS, ...operation }) }),
  'lock.pass': async (operation, delivery, { locks }) => {
    const result = await handOverLock(operation, { tokens: false, delivery, locks })
    return result.outcome === 'granted' ? { outcome: 'granted' } : result
  },
  'lock.transfer': () =>
    Promise.reject(
      new EngineError('An ephemeral node cannot move to another session', {
        kind: 'refused',
        outcome: 'not-applied',
      }),
    ),
  'lock.release': release('lock'),
  'lock.renew': (operation, delivery, { locks }) => locks.renew('lock', operation, delivery),
  'lock.inspect': ({ name }, delivery, { inspector }) => inspector.inspect(name, 'lock', delivery),
  'lock.force': forceRelease('lock'),
}

/** The operations of the fair lock, in which every caller has its own queue node. */
export const fairHandlers: HandlerTable<FairOperation> = {
  'fair.acquire': async ({ join, ...operation }, delivery, { locks }) =>
    stripToken(await locks.acquire({ ...LOCK_DEFAULTS, ...operation, waits: join, count: 1 }, delivery)),
  'fair.abandon': async ({ name, owner }, delivery, { locks }) => {
    const wasDeleted = await locks.release({ kind: 'lock', name, owner }, 0, delivery)
    return { outcome: wasDeleted ? 'left' : 'none' }
  },
  // ZooKeeper deletes a dead waiter's node when its session expires, so there is never a waiter to skip.
  'fair.skip': () => Promise.resolve({ outcome: 'kept' }),
  'fair.release': release('lock'),
  'fair.force': forceRelease('lock'),
}

/** The operations of the fenced lock, whose tokens are zxids. */
export const fencedHandlers: HandlerTable<FencedOperation> = {
  'fenced.acquire': async (operation, delivery, { locks }) => {
    const result = await locks.acquire({ ...FENCED_DEFAULTS, ...operation }, delivery)
    return result.outcome === 'granted' ? checkGrantedToken(operation.name, result) : result
  },
  'fenced.pass': async (operation, delivery, { locks }) => {
    const result = await handOverLock(operation, { tokens: true, delivery, locks })
    return result.outcome === 'granted' ? checkGrantedToken(operation.name, result) : result
  },
  'fenced.token': async ({ name }, delivery, { inspector }) =>
    buildTokenReply(name, await inspector.readToken(name, delivery)),
  'fenced.raise': async ({ name, floor }, delivery, { inspector }) =>
    buildTokenReply(name, await inspector.raiseToken(name, floor, delivery)),
}

/** The operations of the read/write lock. Readers and writers share one queue. */
export const readWriteHandlers: HandlerTable<ReadWriteOperation> = {
  'read.acquire': async ({ writer, ...operation }, delivery, { locks }) => {
    const request = { ...READ_DEFAULTS, ...operation, reads: operation.alreadyReading === true }
    return stripToken(
      await (writer === '' ? locks.acquire(request, delivery) : locks.joinWriter(request, writer, delivery)),
    )
  },
  'read.leave': (operation, _, { locks }) =>
    Promise.resolve({ outcome: locks.lowerCount({ ...READ_DEFAULTS, ...operation }) }),
  'read.release': release('read'),
  'read.renew': (operation, delivery, { locks }) => locks.renew('read', operation, delivery),
  'read.inspect': ({ name }, delivery, { inspector }) => inspector.inspect(name, 'read', delivery),
  'read.force': forceRelease('read'),
  'write.acquire': async (operation, delivery, { locks }) =>
    stripToken(await locks.acquire({ ...WRITE_DEFAULTS, ...operation }, delivery)),
  'write.leave': (operation, _, { locks }) =>
    Promise.resolve({ outcome: locks.lowerCount({ ...WRITE_DEFAULTS, ...operation }) }),
  'write.release': release('write'),
  'write.renew': (operation, delivery, { locks }) => locks.renew('write', operation, delivery),
  'write.inspect': ({ name }, delivery, { inspector }) => inspector.inspect(name, 'write', delivery),
  'write.force': forceRelease('write'),
}

function release(kind: QueueEntryKind): Handler<ReleaseRequest<string>, ReleaseReply> {
  return async ({ name, owner, keepMs }, delivery, { locks }) => {
    const wasDeleted = await locks.release({ kind, name, owner }, keepMs, delivery)
    return { outcome: wasDeleted ? 'released' : 'gone' }
  }
}

function forceRelease(kind: QueueEntryKind): Handler<ForceReleaseRequest<string>, ForceReleaseReply> {
  return async ({ name, owners }, delivery, { inspector }) => ({
    outcome: await inspector.force(name, { kind, owners }, delivery),
  })
}

async function handOverLock(
  { name, owner, nextOwner, leaseMs }: HandOffRequest<string>,
  {
    tokens,
    delivery,
    locks,
  }: { readonly tokens: boolean; readonly delivery: Delivery; readonly locks: QueueLocks },
): Promise<GrantedResult | Extract<HandOffReply, { readonly outcome: 'gone' }>> {
  const nextHolder = { kind: 'lock', name, owner: nextOwner, leaseMs, tokens } as const
  const result = await locks.pass({ kind: 'lock', name, owner }, nextHolder, delivery)
  return result.outcome === 'granted' ? result : { outcome: 'gone' }
}

function stripToken(result: AcquireResult): AcquireReply {
  return result.outcome === 'granted' ? { outcome: 'granted' } : result
}

function checkGrantedToken(name: string, grant: GrantedResult): GrantedResult | BadTokenReply {
  return Number.isSafeInteger(grant.token) ? grant : { outcome: 'badToken', key: name }
}

function buildTokenReply(name: string, token: number): { outcome: 'known'; token: number } | BadTokenReply {
  return Number.isSafeInteger(token) ? { outcome: 'known', token } : { outcome: 'badToken', key: name }
}
