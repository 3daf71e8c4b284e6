/** Real processes, one of them on the latest release, share a read lock and a semaphore. Only such races lose updates. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { ensureRelease, LATEST_RELEASE } from '../../../tools/test/release.mjs'
import type { Report } from './busy-process.ts'
import type { DatabaseFixture } from './fixture.ts'

export const BUSY_PROCESSES_TIMEOUT_MS = 180_000
const CURRENT = join(import.meta.dirname, '../../..')

function start(folder: string, url: string) {
  const child = fork(join(import.meta.dirname, 'busy-process.ts'), [join(folder, 'src/index.ts'), url], {
    execArgv: [],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const failure = once(child, 'close').then(([code]) =>
    Promise.reject(new Error(`A process ended with ${code}`)),
  )
  const nextMessage = () =>
    Promise.race([once(child, 'message'), failure]).then(([message]): unknown => message)
  return { child, nextMessage }
}

export async function expectNoLostUpdate(fixture: DatabaseFixture, url = fixture.server.url): Promise<void> {
  const observer = fixture.holdfast({ commandTimeout: 30_000 })
  await observer.lock('creates the table').using(() => undefined)
  const fleet = [CURRENT, CURRENT, CURRENT, ensureRelease(LATEST_RELEASE)].map((folder) => start(folder, url))
  const nextMessages = () => Promise.all(fleet.map(({ nextMessage }) => nextMessage()))
  let messages = await nextMessages()
  while (messages.includes('waiting')) {
    for (const { child } of fleet) child.send('go on')
    messages = await nextMessages()
  }
  const reports = messages as Report[]
  const holds = reports.flatMap((report) => report.holds)

  // A lost grant fails its release, and a lost release keeps its holder.
  expect(holds.filter(({ outcome }) => outcome !== 'released')).toEqual([])
  expect(await observer.readWriteLock('document').write.tryAcquire()).not.toBeNull()
  expect(await observer.permitSemaphore('pool').available()).toBe(5)
  for (const hold of holds) {
    const together = holds.filter(({ from, to }) => from <= hold.from && hold.from < to)
    const { read = [], write = [], permit = [] } = Object.groupBy(together, ({ kind }) => kind)
    expect(permit.length).toBeLessThanOrEqual(5)
    expect(write.length + Math.min(read.length, 1)).toBeLessThanOrEqual(1)
  }
  const edited = reports.flatMap((report) => report.edited)
  for (const family of ['read-write', 'semaphore'])
    expect(edited.filter((each) => each === family).length, family).toBeGreaterThan(20)
}
