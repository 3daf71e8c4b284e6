import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { Holdfast, WaitOptions } from '../../../../src/index.ts'
import { eventually } from '../../../support/eventually.ts'
import { requirePosix } from '../../../support/requirements.ts'
import { connect, lockFileForTest, openRaw } from './lock-file.ts'
import { bundlePrograms, kill, startProgram } from './programs.ts'
import { pastTick } from '../../../support/ticks.ts'

const programOf = bundlePrograms('holder')
const startHolder = (path: string, kinds: readonly string[]) =>
  startProgram([programOf('holder'), path, ...kinds])

/** Tries to take, exclusively, the object that `holder.program.ts` uses for this kind of lease. */
async function take(holdfast: Holdfast, kind: string, options?: WaitOptions): Promise<boolean> {
  if (kind.includes('permits')) return (await holdfast.permitSemaphore(kind).tryAcquire(2, options)) !== null
  if (/reader|writer/.test(kind))
    return (await holdfast.readWriteLock(kind).write.tryAcquire(options)) !== null
  const lock =
    kind === 'mutex' ? holdfast.mutex(kind) : kind === 'fair' ? holdfast.fairLock(kind) : holdfast.lock(kind)
  return (await lock.tryAcquire(options)) !== null
}

async function takeAll(
  holdfast: Holdfast,
  kinds: readonly string[],
  options?: WaitOptions,
): Promise<string[]> {
  const results = await Promise.all(kinds.map((kind) => take(holdfast, kind, options)))
  return kinds.filter((_, index) => results[index])
}

const ENDS_WITH_PROCESS = [
  ...[
    'lock',
    'fenced',
    'fair',
    'spin',
    'mutex',
    'reader',
    'writer',
    'writer that reads',
    'permits',
    'leader',
  ],
  ...['once', 'multi', 're-entered', 'renewed', 'adopted'],
  ...['handed off', 'handed off after minHold', 'handed off after a nested leaseTime'],
]
const OUTLIVES_PROCESS = [
  ...['leaseTime', 'minHold', 'released within minHold', 'detached', 'extended', 'nested leaseTime'],
  ...['nested minHold', 'handed off to leaseTime', 'handed off to minHold', 'adopted with leaseTime'],
  ...['multi with minHold', 'multi of two types with minHold', 'multi extended', 'fixed writer that reads'],
  ...['writer with a fixed read', 'writer extended', 'permits extended', 'option off'],
]
/** These waiters never poll, so only noticing the holder's end can wake them. */
const WITHOUT_POLLS = { waitTime: 600_000, pollInterval: 600_000 }

describe('when the process of a holder has ended', () => {
  test('the first attempt gets every renewed lease, and none that is meant to outlive its process', async () => {
    const { path, url } = lockFileForTest()
    const kinds = [...ENDS_WITH_PROCESS, ...OUTLIVES_PROCESS]
    const [holdfast, holder] = [await connect(url), await startHolder(path, kinds)]
    expect(await takeAll(holdfast, kinds)).toEqual([])
    await kill(holder)
    expect(await takeAll(holdfast, kinds)).toEqual(ENDS_WITH_PROCESS)
    expect(await holdfast.readWriteLock('fixed writer that reads').write.isLocked()).toBe(true)
    expect(await holdfast.readWriteLock('writer with a fixed read').write.isLocked()).toBe(false)
  })

  test('its waiters get the leases without polling', async () => {
    const { path, url } = lockFileForTest()
    const [holdfast, holder] = [await connect(url), await startHolder(path, ENDS_WITH_PROCESS)]
    const taking = takeAll(holdfast, ENDS_WITH_PROCESS, WITHOUT_POLLS)
    const awaitedRows = (await openRaw(path)).prepare('SELECT id FROM holdfast_locks WHERE wait_ms > 0')
    await eventually(() => awaitedRows.all().length === ENDS_WITH_PROCESS.length, 'all waiters subscribe')
    await kill(holder)
    expect(await taking).toEqual(ENDS_WITH_PROCESS)
  })

  test('queries show nothing held, while its tick and its fencing token remain', async () => {
    const { path, url } = lockFileForTest()
    const holdfast = await connect(url)
    await kill(await startHolder(path, ['lock', 'fenced', 'once', 'permits', 'leader']))
    expect(await holdfast.lock('lock').isLocked()).toBe(false)
    expect(await holdfast.locks().next()).toMatchObject({ done: true })
    expect(await holdfast.permitSemaphore('permits').available()).toBe(2)
    const lastToken = await holdfast.fencedLock('fenced').token()
    expect(lastToken).toBeGreaterThan(0)
    expect((await holdfast.fencedLock('fenced').acquire()).token).toBeGreaterThan(lastToken)
    expect(await holdfast.once('once', { at: pastTick(1_000) }, () => 'again')).toEqual({
      ran: false,
      reason: 'done',
    })
    expect(await holdfast.once('once', { at: pastTick(2_000) }, () => 'next')).toEqual({
      ran: true,
      value: 'next',
    })
  })

  test('other readers keep the lock', async () => {
    const { path, url } = lockFileForTest()
    const [holdfast, first] = [await connect(url), await startHolder(path, ['reader'])]
    const second = await startHolder(path, ['reader'])
    await kill(first)
    expect(await take(holdfast, 'reader')).toBe(false)
    await kill(second)
    expect(await take(holdfast, 'reader')).toBe(true)
  })

  test('a permit whose lease another process has set stays taken', async () => {
    const { path, url } = lockFileForTest()
    const [holdfast, holder] = [await connect(url), await startHolder(path, ['permits'])]
    for await (const { holders } of holdfast.locks())
      await holdfast.permitSemaphore('permits').updateLeaseTime(holders[0]?.owner ?? '', 600_000)
    await kill(holder)
    expect(await holdfast.permitSemaphore('permits').available()).toBe(1)
  })

  test('its place in a fair queue is gone, even if it asked for a fixed lease', async () => {
    const { path, url } = lockFileForTest()
    const lock = (await connect(url)).fairLock('fair waiter')
    const lease = await lock.acquire()
    const waiter = await startHolder(path, ['fair waiter'])
    const queues = (await openRaw(path)).prepare(`SELECT id FROM holdfast_locks WHERE doc LIKE '%"q"%'`)
    await eventually(() => queues.all().length === 1, 'the waiter joins the queue')
    await kill(waiter)
    await lease.release()
    expect(await lock.tryAcquire()).not.toBeNull()
  })

  test.for([
    ['Ctrl-C', (holder) => holder.kill('SIGINT'), [null, 'SIGINT']],
    ['process.exit()', (holder) => holder.stdin.end(), [0, null]],
    ['an uncaught error', (holder) => holder.stdin.write('\n'), [1, null]],
  ] satisfies [string, (holder: ChildProcessWithoutNullStreams) => unknown, unknown][])(
    'after %s the lock is free, and the process has ended as it would without Holdfast',
    async ([, end, status]) => {
      const { path, url } = lockFileForTest()
      const holder = await startHolder(path, ['lock'])
      end(holder)
      expect(await once(holder, 'exit')).toEqual(status)
      expect(await take(await connect(url), 'lock')).toBe(true)
    },
  )
})

describe('a live holder keeps its lock', () => {
  test('while it is stopped', async () => {
    requirePosix()
    const { path, url } = lockFileForTest()
    const [holdfast, holder] = [await connect(url), await startHolder(path, ['lock'])]
    // The holder writes its identity after the grant, and must not be stopped in that write.
    await eventually(
      async () => (await holdfast.lock('lock').holder())?.process?.pid === holder.pid,
      'it is idle',
    )
    holder.kill('SIGSTOP')
    expect(await take(holdfast, 'lock', { waitTime: 500 })).toBe(false)
  })

  test('after it has read the lock folder', async () => {
    requirePosix()
    const folder = join(lockFileForTest().folder, 'app')
    mkdirSync(folder)
    const holdfast = await connect(`sqlite:${folder}/locks.db`)
    await holdfast.lock('open').acquire()
    await startHolder(`${folder}/locks.db`, ['lock', 'copies its folder'])
    expect(await take(holdfast, 'lock')).toBe(false)
  })
})
