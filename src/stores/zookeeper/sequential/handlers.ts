import type { Delivery } from '../../../engine/engine.js'
import type { PlaceKind } from '../../../engine/model/sequence-queue.js'
import type {
  AcquireReply,
  BadTokenReply,
  FairOperation,
  FencedOperation,
  Force,
  ForceReply,
  Handlers,
  LockOperation,
  Pass,
  PassReply,
  ReadWriteOperation,
  Release,
  ReleaseReply,
} from '../../../engine/operations.js'
import type { LineLocks, Taken } from './locks.js'
import type { LineView } from './inspector.js'

/** What there is to be done with lines. */
export interface Lines {
  readonly locks: LineLocks
  readonly view: LineView
}

type Table<O extends LockOperation | FairOperation | FencedOperation | ReadWriteOperation> = Handlers<
  O,
  [Delivery, Lines],
  true
>
type Granted = Extract<Taken, { readonly outcome: 'granted' }>

const PLAIN = { kind: 'lock', tokens: false, waits: true } as const
const READ = { ...PLAIN, kind: 'read' } as const
const WRITE = { ...PLAIN, kind: 'write' } as const
const TOKENS = { ...PLAIN, tokens: true } as const

/** The re-entrant lock. */
export const lockHandlers: Table<LockOperation> = {
  'lock.acquire': async (operation, delivery, { locks }) =>
    untold(await locks.acquire({ ...PLAIN, ...operation }, delivery)),
  'lock.leave': (operation, _, { locks }) =>
    Promise.resolve({ outcome: locks.leave({ ...PLAIN, ...operation }) }),
  'lock.pass': async (operation, delivery, { locks }) => {
    const taken = await pass(operation, { tokens: false, delivery, locks })
    return taken.outcome === 'granted' ? { outcome: 'granted' } : taken
  },
  'lock.release': (operation, delivery, { locks }) => release('lock', operation, { delivery, locks }),
  'lock.renew': (operation, delivery, { locks }) => locks.renew('lock', operation, delivery),
  'lock.inspect': ({ name }, delivery, { view }) => view.inspect(name, 'lock', delivery),
  'lock.force': (operation, delivery, { view }) => force('lock', operation, { delivery, view }),
}

/** The fair lock: each caller has a place of its own. */
export const fairHandlers: Table<FairOperation> = {
  'fair.acquire': async ({ join, ...operation }, delivery, { locks }) =>
    untold(await locks.acquire({ ...PLAIN, ...operation, waits: join, count: 1 }, delivery)),
  'fair.abandon': async ({ name, owner }, delivery, { locks }) => {
    const left = await locks.release({ kind: 'lock', name, owner }, 0, delivery)
    return { outcome: left ? 'left' : 'none' }
  },
  // A place ends with its process.
  'fair.skip': () => Promise.resolve({ outcome: 'kept' }),
  'fair.release': (operation, delivery, { locks }) => release('lock', operation, { delivery, locks }),
  'fair.force': (operation, delivery, { view }) => force('lock', operation, { delivery, view }),
}

/** The fenced lock, whose tokens are the numbers of the store's own writes. */
export const fencedHandlers: Table<FencedOperation> = {
  'fenced.acquire': async (operation, delivery, { locks }) => {
    const taken = await locks.acquire({ ...TOKENS, ...operation }, delivery)
    return taken.outcome === 'granted' ? checked(operation.name, taken) : taken
  },
  'fenced.pass': async (operation, delivery, { locks }) => {
    const taken = await pass(operation, { tokens: true, delivery, locks })
    return taken.outcome === 'granted' ? checked(operation.name, taken) : taken
  },
  'fenced.token': async ({ name }, delivery, { view }) => known(name, await view.token(name, delivery)),
  'fenced.raise': async ({ name, floor }, delivery, { view }) =>
    known(name, await view.raise(name, floor, delivery)),
}

/** Both sides of the read/write lock stand in one line. */
export const readWriteHandlers: Table<ReadWriteOperation> = {
  'read.acquire': async ({ writer, ...operation }, delivery, { locks }) => {
    const wanted = { ...READ, ...operation, reads: operation.reads === true }
    return untold(
      await (writer === '' ? locks.acquire(wanted, delivery) : locks.join(wanted, writer, delivery)),
    )
  },
  'read.leave': (operation, _, { locks }) =>
    Promise.resolve({ outcome: locks.leave({ ...READ, ...operation }) }),
  'read.release': (operation, delivery, { locks }) => release('read', operation, { delivery, locks }),
  'read.renew': (operation, delivery, { locks }) => locks.renew('read', operation, delivery),
  'read.inspect': ({ name }, delivery, { view }) => view.inspect(name, 'read', delivery),
  'read.force': (operation, delivery, { view }) => force('read', operation, { delivery, view }),
  'write.acquire': async (operation, delivery, { locks }) =>
    untold(await locks.acquire({ ...WRITE, ...operation }, delivery)),
  'write.leave': (operation, _, { locks }) =>
    Promise.resolve({ outcome: locks.leave({ ...WRITE, ...operation }) }),
  'write.release': (operation, delivery, { locks }) => release('write', operation, { delivery, locks }),
  'write.renew': (operation, delivery, { locks }) => locks.renew('write', operation, delivery),
  'write.inspect': ({ name }, delivery, { view }) => view.inspect(name, 'write', delivery),
  'write.force': (operation, delivery, { view }) => force('write', operation, { delivery, view }),
}

interface At {
  readonly delivery: Delivery
  readonly locks: LineLocks
}

async function release(
  kind: PlaceKind,
  { name, owner, keepMs }: Release<string>,
  { delivery, locks }: At,
): Promise<ReleaseReply> {
  const left = await locks.release({ kind, name, owner }, keepMs, delivery)
  return { outcome: left ? 'released' : 'gone' }
}

async function force(
  kind: PlaceKind,
  { name, owners }: Force<string>,
  { delivery, view }: { readonly delivery: Delivery; readonly view: LineView },
): Promise<ForceReply> {
  return { outcome: await view.force(name, { kind, owners }, delivery) }
}

async function pass(
  { name, owner, nextOwner, leaseMs }: Pass<string>,
  { tokens, delivery, locks }: At & { readonly tokens: boolean },
): Promise<Granted | Extract<PassReply, { readonly outcome: 'gone' }>> {
  const to = { kind: 'lock', name, owner: nextOwner, leaseMs, tokens } as const
  const taken = await locks.pass({ kind: 'lock', name, owner }, to, delivery)
  return taken.outcome === 'granted' ? taken : { outcome: 'gone' }
}

/** A lock without tokens says nothing of them. */
function untold(taken: Taken): AcquireReply {
  return taken.outcome === 'granted' ? { outcome: 'granted' } : taken
}

function checked(name: string, granted: Granted): Granted | BadTokenReply {
  return Number.isSafeInteger(granted.token) ? granted : { outcome: 'badToken', key: name }
}

function known(name: string, token: number): { outcome: 'known'; token: number } | BadTokenReply {
  return Number.isSafeInteger(token) ? { outcome: 'known', token } : { outcome: 'badToken', key: name }
}
