/** Checks that two versions read and continue each other's run records of `once`. */
import { expect, test } from 'vitest'
import type { JobLease } from '../../../src/index.ts'
import type { Library } from './libraries.ts'
import type { Store } from './stores.ts'
import { pastTick } from '../../support/ticks.ts'

const succeed = ({ tick }: JobLease): number => tick.attempt
const fail = (): Promise<never> => Promise.reject(new Error('failed'))
const done = (outcome: string) => ({ ran: false, reason: 'done', outcome })
let jobCount = 0

/** Declares the tests in which `first` writes the record. */
export function runRecordSuite(store: Store, first: Library, second: Library): void {
  const setUp = async () => {
    const name = `run/ü:${++jobCount}.`
    const [mine, theirs] = [await store.holdfast(first), await store.holdfast(second)]
    return { name, mine, theirs, pattern: `${name}*` }
  }

  test('run record: both versions count the same attempts, until one resets the job', async () => {
    const { name, mine, theirs, pattern } = await setUp()
    await expect(mine.once(name, { at: pastTick(1) }, fail)).rejects.toThrow('failed')
    await expect(theirs.once(name, { at: pastTick(1), attempts: 2 }, fail)).rejects.toThrow('failed')
    expect(await mine.once(name, { at: pastTick(1), attempts: 2 }, succeed)).toEqual(done('failed'))
    expect(await mine.once(name, { at: pastTick(1), attempts: 3 }, succeed)).toEqual({ ran: true, value: 3 })
    expect(await theirs.once(name, { at: pastTick(1), attempts: 9 }, succeed)).toEqual(done('succeeded'))

    expect(await theirs.resetJob(name)).toBe(true)
    expect(await mine.once(name, { at: pastTick(1) }, (lease) => lease.markUnknown())).toMatchObject({
      ran: true,
    })
    expect(await theirs.once(name, { at: pastTick(1), attempts: 9 }, succeed)).toEqual(done('unknown'))
    expect(await theirs.jobs({ pattern })).toMatchObject([{ attempt: 1, lastSuccessAt: undefined }])
  })

  test("run record: one version sees the other's run, and repeats it once it has lost its lock", async () => {
    const { name, mine, theirs, pattern } = await setUp()
    const seen: unknown[] = []
    const job = async (): Promise<void> => {
      seen.push(...(await theirs.jobs({ pattern })))
      await theirs.lock(name).forceRelease()
      seen.push(...(await theirs.jobs({ pattern })))
      seen.push(await theirs.once(name, { at: pastTick(1), attempts: 2 }, succeed))
    }
    await expect(mine.once(name, { at: pastTick(1) }, job)).rejects.toMatchObject({
      code: 'HOLDFAST_LEASE_LOST',
    })
    expect(seen).toMatchObject([{ outcome: 'running' }, { outcome: 'crashed' }, { ran: true, value: 2 }])
    expect(await mine.jobs({ pattern })).toMatchObject([{ outcome: 'succeeded', attempt: 2 }])
  })

  test('run record: one version ignores a run that the other announced, but could not claim', async () => {
    const { name, mine, theirs, pattern } = await setUp()
    const announce = () => expect(mine.once(name, { at: 1e15 }, succeed)).rejects.toThrow(RangeError)
    await announce()
    expect(await theirs.jobs({ pattern })).toEqual([])
    await expect(theirs.once(name, { at: pastTick(1) }, fail)).rejects.toThrow('failed')
    await announce()
    expect(await theirs.jobs({ pattern })).toMatchObject([{ tick: pastTick(1), outcome: 'failed' }])
    expect(await theirs.once(name, { at: pastTick(1), attempts: 2 }, succeed)).toEqual({
      ran: true,
      value: 2,
    })
  })

  test("run record: one version finds the lock of the other's overlapping run", async () => {
    const { name, mine, theirs, pattern } = await setUp()
    const run = await mine.once(name, { at: pastTick(1), overlap: true }, () => theirs.jobs({ pattern }))
    expect(run).toMatchObject({ value: [{ outcome: 'running' }] })
  })
}
