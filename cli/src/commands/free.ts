import { createInterface } from 'node:readline/promises'
import type { Holdfast, LockInUse } from 'holdfast'
import { withInspection } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { findLock, lockNamed, notHeldError } from '../find-lock.ts'
import { formatElapsed, describeProcess } from '../output/locks.ts'
import { print, log } from '../output/print.ts'
import { withScanNotice } from '../output/scan-notice.ts'
import { formatJson, quoted } from '../output/text.ts'
import type { OutputOptions } from './inspect.ts'

interface FreeOptions extends OutputOptions {
  readonly yes?: true
  readonly permit?: string
}

/** Forces the release of a lock, after confirmation. @throws Exit if the lock is free or the user declines */
export async function free(name: string, options: FreeOptions): Promise<void> {
  const { permit } = options
  const subject = permit === undefined ? quoted(name) : `permit ${quoted(permit)} of ${quoted(name)}`
  await withInspection(options, async (holdfast, storeDescription) => {
    const wholeLock = await withScanNotice(findLock(holdfast, name))
    if (wholeLock === undefined) throw await notHeldError(holdfast, name, storeDescription)
    const lock = permit === undefined ? wholeLock : await selectPermit(holdfast, wholeLock, permit)
    if (options.yes !== true) {
      await confirm(lock, subject)
      // A permit's id is never reused, so it cannot have a new holder.
      const currentLock = permit === undefined ? await withScanNotice(findLock(holdfast, name)) : undefined
      if (currentLock !== undefined && formatOwners(currentLock) !== formatOwners(lock))
        throw new Exit(EXIT_CODES.busy, `${quoted(name)} has a new holder: nothing was changed`)
    }
    const wasReleased = await forceRelease(holdfast, lock)
    // A writer's own read lock survives, as do permits beyond those listed. Freeing again could evict a new holder.
    const lockNow = await withScanNotice(lockNamed(holdfast, name)).catch(() => null)
    const result = `${subject} ${wasReleased ? 'was' : 'had already been'} released`
    if (options.json === true)
      print(formatJson({ name, freed: wasReleased, holders: lock.holders, heldBy: lockNow?.holders }))
    else if (permit !== undefined) log(`The ${result}`)
    else if (lockNow) log(`${result}, but ${describeHolders(lockNow)}`)
    else log(wasReleased && lockNow === undefined ? `${quoted(name)} is free` : result)
  })
}

/** Returns the semaphore with one permit as its only holder. @throws Exit if that permit is not held */
async function selectPermit(holdfast: Holdfast, lock: LockInUse, id: string): Promise<LockInUse> {
  const { name, type, holders } = lock
  if (type !== 'permitSemaphore')
    throw new Exit(EXIT_CODES.usage, `${quoted(name)} is not a semaphore: leave out --permit`)
  // Ask the store, because a semaphore lists only some of its holders.
  const remaining = await holdfast.permitSemaphore(name).remainingTime(id)
  if (remaining === 0) throw new Exit(EXIT_CODES.busy, `Nobody holds permit ${quoted(id)} of ${quoted(name)}`)
  const { process, since, acquiredAs } = holders.find(({ owner }) => owner === id) ?? {}
  return { ...lock, holders: [{ owner: id, holdCount: 1, remaining, process, since, acquiredAs }] }
}

function describeHolders({ type, holders }: LockInUse): string {
  const processes = [...new Set(holders.map(describeProcess))].join('; ')
  return `${type === 'readLock' ? 'its read lock' : 'it'} is now held by ${processes}`
}

async function confirm({ name, holders, queue }: LockInUse, subject: string): Promise<void> {
  if (!process.stdin.isTTY)
    throw new Exit(
      EXIT_CODES.usage,
      `stdin is not a terminal: add --yes to release ${subject} without confirmation`,
    )
  for (const holder of holders) {
    const heldForText = formatElapsed(holder)
    log(
      `${quoted(name)} is held by ${describeProcess(holder)}${heldForText === '' ? '' : `, for ${heldForText}`}`,
    )
  }
  log(
    'A running holder notices the release only at its next renewal, if it has one, so it may overlap with the next holder',
  )
  const waiterCountText = `${String(queue.length)} ${queue.length === 1 ? 'caller is' : 'callers are'} waiting`
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  // If the user presses Ctrl-C or Ctrl-D at the prompt, treat the answer as "no".
  const answer = await terminal
    .question(`Force the release of ${subject}? ${waiterCountText}. [y/N] `)
    .catch(() => '')
  terminal.close()
  if (!/^y(es)?$/i.test(answer.trim())) throw new Exit(EXIT_CODES.busy, 'Nothing was changed')
}

function formatOwners({ holders }: LockInUse): string {
  return holders
    .map(({ owner }) => owner)
    .sort()
    .join()
}

/** Forces the release of a lock. The lock's stored type determines which API call is used. */
async function forceRelease(holdfast: Holdfast, { name, type, holders }: LockInUse): Promise<boolean> {
  switch (type) {
    case 'permitSemaphore':
      return (await holdfast.permitSemaphore(name).tryRelease(holders.map(({ owner }) => owner))) > 0
    case 'mutex':
      return holdfast.mutex(name).forceRelease()
    case 'readLock':
      return holdfast.readWriteLock(name).read.forceRelease()
    case 'writeLock':
      return holdfast.readWriteLock(name).write.forceRelease()
    default:
      // A fair lock's `forceRelease` also works on a plain lock, and notifies the first queued waiter, if
      // any.
      return holdfast.fairLock(name).forceRelease()
  }
}
