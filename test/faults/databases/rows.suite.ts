/** Rows that other transactions lock or change, and batched renewals. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.js'
import type { Holdfast, Lease } from '../../../src/index.js'
import type { TcpProxy } from '../../support/databases/tcp-proxy.js'
import { eventually } from '../../support/eventually.js'
import { type Brand, openScene, type Scene } from './fixture.js'

const HOUR_MS = 3_600_000

/** Declares the row conflict tests for one database. */
export function rowFaults(brand: Brand): void {
  let scene: Scene
  beforeAll(async () => {
    scene = await openScene(brand)
  })
  afterAll(() => scene[Symbol.asyncDispose]())

  describe(`on ${brand.name}`, () => {
    test('S15: acquire, extend and release are retried after a write conflict', async () => {
      const { cable, url } = await scene.cable()
      const lock = scene.holdfast({}, url, brand.conflicting).lock('S15')
      await (await lock.acquire()).release()
      const lease = await collide(scene, cable, () => lock.acquire())
      await collide(scene, cable, () => lease.extend(HOUR_MS))
      await collide(scene, cable, () => lease.release())
      expect(await scene.holdfast().lock('S15').tryAcquire()).not.toBeNull()
    })

    test('S19: an acquire on a row locked by another transaction times out and leaves no statement waiting', async () => {
      await (await scene.holdfast().lock('S19').acquire()).release()
      const console = await scene.console()
      await console.query('BEGIN')
      await console.query(`SELECT 1 FROM holdfast_locks ${scene.where('S19')} FOR UPDATE`)
      const holdfast = scene.holdfast({ commandTimeout: 500, unavailableAfter: 1_000, connections: 1 })
      const code = 'HOLDFAST_UNAVAILABLE'
      await expect(holdfast.lock('S19').acquire()).rejects.toMatchObject({ code })
      // The pool's only connection is available for other locks.
      await (await holdfast.lock('S19 other').acquire({ waitTime: 15_000 })).release()
      await console.query('ROLLBACK')
      const lease = await scene.holdfast().lock('S19').acquire({ waitTime: 15_000 })
      await lease.release()
      await eventually(
        async () => (await scene.number(brand.waiting)) === 0,
        'no statement waits for the row',
      )
    })

    test.each([
      ['a read lock', (holdfast: Holdfast) => holdfast.readWriteLock('far reader').read],
      ['a permit', (holdfast: Holdfast) => holdfast.permitSemaphore('far permit', { permits: 5 })],
    ])(
      'S15: %s is acquired, extended and released although a rival wins every write conflict',
      async (_, of) => {
        const { cable, url } = await scene.cable()
        const patient = { commandTimeout: 30_000, lockWatchdogTimeout: HOUR_MS }
        const [near, far] = [of(scene.holdfast(patient)), of(scene.holdfast(patient, url))]
        await near.acquire()
        await (await far.acquire()).release()
        const overtaken = overtaking(cable, async () => (await near.acquire()).release())
        const lease = await overtaken<Lease>(() => far.acquire())
        await overtaken(() => lease.extend(2 * HOUR_MS))
        expect((await scene.row(lease.lock))?.doc).toContain(lease.owner)
        expect(lease.held).toBe(true)
        expect(await overtaken(() => lease.release())).toBe('released')
        expect((await scene.row(lease.lock))?.doc).not.toContain(lease.owner)
      },
    )

    test.each([
      ['a semaphore', (holdfast: Holdfast) => holdfast.semaphore('far count', { permits: 5 })],
      ["a fair lock's queue", (holdfast: Holdfast) => holdfast.fairLock('far queue')],
    ])('S15: %s admits a slow caller although a rival wins every write conflict', async (_, of) => {
      const { cable, url } = await scene.cable()
      const patient = { commandTimeout: 30_000, lockWatchdogTimeout: HOUR_MS }
      const [near, far] = [of(scene.holdfast(patient)), of(scene.holdfast(patient, url))]
      const first = await near.acquire()
      const { name } = near
      // Each rival leaves the row as it was, with a new version.
      const rival = () => scene.query(`UPDATE holdfast_locks SET version = version + 1 ${scene.where(name)}`)
      const before = (await scene.row(name))?.doc
      let acquiring: Promise<{ release(): Promise<unknown> }> | undefined
      await overtaking(
        cable,
        rival,
      )(async () => {
        acquiring = far.acquire()
        await eventually(async () => (await scene.row(name))?.doc !== before, 'the row lists the slow caller')
      })
      await first.release()
      await (await acquiring)?.release()
    })

    test('S21: one stale row in a renewal batch costs only one extra UPDATE', async () => {
      const { cable, url } = await scene.cable()
      const { holdfast, engine } = scene.engine(url)
      const names = Array.from({ length: 100 }, (_, i) => `S21-${i}`)
      const leases = await Promise.all(names.map((name) => holdfast.lock(name).acquire()))
      await scene.query(`UPDATE holdfast_locks SET version = version + 5 ${scene.where('S21-50')}`)
      const before = await Promise.all(names.map((name) => scene.row(name)))
      const writes = cable.count(/UPDATE/)
      const holds = leases.map(({ lock: name, owner }) => ({ name, owner }))
      const { results } = await engine.execute({ op: 'lock.renew', holds, ttlMs: HOUR_MS }, newDelivery())
      expect(new Set(results)).toEqual(new Set(['renewed']))
      // One UPDATE for the batch and one for the stale row.
      expect(cable.count(/UPDATE/) - writes).toBe(2)
      for (const [i, name] of names.entries()) {
        const { untilMs = 0 } = (await scene.row(name)) ?? {}
        expect(untilMs, name).toBeGreaterThan((before[i]?.untilMs ?? 0) + HOUR_MS / 2)
      }
    })
  })
}

/** Returns a runner that delays each write of a call until a rival has changed the row, unless the call has locked it. */
function overtaking(cable: TcpProxy, rival: () => Promise<unknown>) {
  // A prepared statement is sent without its text, but each write has its row's JSON in it.
  const write = /UPDATE \S+ FORCE|\{"[a-z]":/
  return async <T>(call: () => Promise<T>): Promise<T> => {
    let stop = cable.holdRequest(write)
    const calling = call()
    for (let writes = 0; writes < 10; writes++) {
      await stop.reached
      const boundaries = cable.sent.filter((text) => /BEGIN|COMMIT|ROLLBACK/.test(text))
      if (boundaries.at(-1)?.includes('BEGIN')) {
        expect(writes).toBeGreaterThan(1)
        stop.release()
        return calling
      }
      await rival()
      stop.release()
      stop = cable.holdRequest(write)
    }
    throw new Error('The call lost 10 write conflicts without locking the row')
  }
}

/** Runs a call while another transaction has locked the row of `S15`, and changes that row before it commits. */
async function collide<T>(scene: Scene, cable: TcpProxy, call: () => Promise<T>): Promise<T> {
  const console = await scene.console()
  const where = scene.where('S15')
  await console.query('BEGIN')
  await console.query(`SELECT 1 FROM holdfast_locks ${where} FOR UPDATE`)
  const sent = cable.sent.length
  const calling = call()
  calling.catch(() => undefined)
  await eventually(() => cable.sent.length > sent + 4, 'the call has retried')
  await console.query(`UPDATE holdfast_locks SET version = version + 1 ${where}`)
  await console.query('COMMIT')
  return calling
}
