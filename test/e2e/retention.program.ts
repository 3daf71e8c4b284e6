/** Prints what an instance on the given address keeps of a finished request, and of loops that schedule themselves. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { createHoldfast, type Holdfast } from '../../src/index.ts'

const ROUNDS = 60
const address = String(process.argv[2])
const request = new AsyncLocalStorage<object>()
const other = createHoldfast(address)
let instance: Holdfast | undefined
const locks = () => (instance ??= createHoldfast(address, { lockWatchdogTimeout: 9_000 }))

async function countAlive(references: readonly WeakRef<object>[]): Promise<number> {
  await sleep(1)
  gc?.()
  return references.filter((reference) => reference.deref() !== undefined).length
}

function firstRequest(): Promise<WeakRef<object>> {
  const store = {}
  const reference = new WeakRef(store)
  return new Promise((resolve, reject) => {
    request
      .run(store, async () => {
        await locks()
          .lock('first')
          .using(() => undefined)
        await locks()
          .lock('busy')
          .tryAcquire({ waitTime: 1_000 })
          .catch(() => undefined)
      })
      .then(() => resolve(reference), reject)
  })
}

type Round = (onLease: (lease: object) => void) => Promise<unknown>

function countKeptLeases(round: Round): Promise<number> {
  const leases: WeakRef<object>[] = []
  return new Promise((resolve, reject) => {
    const poll = () => {
      if (leases.length === ROUNDS) resolve(countAlive(leases))
      else
        round((lease) => {
          leases.push(new WeakRef(lease))
          Reflect.get(lease, 'signal')
          setTimeout(poll, 1)
        }).catch(reject)
    }
    poll()
  })
}

/** Weighs buffers, because only a full collection clears a `WeakRef`. */
async function bodiesOutliveYoungCollections(): Promise<boolean> {
  const [count, bodyBytes] = [10, 100_000]
  const serve = (_: unknown, user: number) => {
    const body = new Uint8Array(bodyBytes)
    const route = () => other.lock(`user ${user}`).using(() => body.length)
    return route()
  }
  for (let i = 0; i < 3; i++) gc?.()
  const bytesBefore = process.memoryUsage().arrayBuffers
  await Promise.all(Array.from({ length: count }, serve))
  await sleep(100)
  for (let i = 0; i < 3; i++) gc?.({ type: 'minor' })
  return process.memoryUsage().arrayBuffers - bytesBefore > (count * bodyBytes) / 4
}

const reference = await other.lock('busy').using(firstRequest)
const renewsInRequest = await locks()
  .lock('second')
  .using(
    () =>
      new Promise((resolve) =>
        subscribe('holdfast:renew:ok', () => resolve(request.getStore() !== undefined)),
      ),
  )
const rounds: Record<string, Round> = {
  lock: (onLease) => locks().lock('a').using(onLease),
  multi: (onLease) =>
    locks()
      .multiLock([locks().lock('a'), locks().lock('b')])
      .using(onLease),
  permit: (onLease) => locks().permitSemaphore('p', { permits: 1 }).using(onLease),
  read: async (onLease) => {
    await using lease = await locks().readWriteLock('r').read.acquire()
    onLease(lease)
  },
  hanging: (onLease) =>
    locks()
      .lock(randomUUID())
      .using({ maxHold: 20 }, async (lease) => {
        if (!lease.signal.aborted) await once(lease.signal, 'abort')
        onLease(lease)
        await new Promise(() => undefined)
      }),
}
const leakingLoops = []
for (const [name, round] of Object.entries(rounds))
  if ((await countKeptLeases(round)) > ROUNDS / 2) leakingLoops.push(name)
// Collections that fall during the calls rightly promote their bodies, so the majority of the rounds decides.
let keepingRounds = 0
for (let round = 0; round < 7; round++) if (await bodiesOutliveYoungCollections()) keepingRounds += 1
const keepsBodies = keepingRounds > 3
console.log(
  JSON.stringify({
    renewsInRequest,
    keepsRequest: (await countAlive([reference])) > 0,
    keepsBodies,
    leakingLoops,
  }),
)
await Promise.all([locks().close(), other.close()])
