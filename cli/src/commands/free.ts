import { createInterface } from 'node:readline/promises'
import type { Holdfast, LockInUse } from 'holdfast'
import { inspecting } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { findLock, notHeld } from '../find-lock.js'
import { sinceWhen, who } from '../output/locks.js'
import { print, say } from '../output/print.js'
import { json, quoted } from '../output/text.js'
import type { LookOptions } from './inspect.js'

/** Forces the release of a lock, after confirmation. @throws Exit if it is free, or the user declines */
export async function free(name: string, options: LookOptions & { readonly yes?: true }): Promise<void> {
  await inspecting(options, async (holdfast, where) => {
    const lock = await findLock(holdfast, name)
    if (lock === undefined) throw notHeld(name, where)
    if (options.yes !== true) {
      await confirm(lock)
      const now = await findLock(holdfast, name)
      if (now !== undefined && ownersOf(now) !== ownersOf(lock))
        throw new Exit(CODES.busy, `${quoted(name)} has a new holder: nothing was changed`)
    }
    const freed = await take(holdfast, lock)
    if (options.json === true) print(json({ name, freed, holders: lock.holders }))
    else say(freed ? `${quoted(name)} is free` : `${quoted(name)} had already been released`)
  })
}

async function confirm({ name, holders, queue }: LockInUse): Promise<void> {
  if (!process.stdin.isTTY)
    throw new Exit(
      CODES.usage,
      `stdin is not a terminal: add --yes to release ${quoted(name)} without confirmation`,
    )
  for (const holder of holders) {
    const since = sinceWhen(holder)
    say(`${quoted(name)} is held by ${who(holder)}${since === '' ? '' : `, for ${since}`}`)
  }
  say('A live holder keeps working until its next renewal, alongside the next holder')
  const waiting = `${String(queue.length)} ${queue.length === 1 ? 'is' : 'are'} waiting`
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  // Ctrl-C and Ctrl-D mean no.
  const answer = await terminal
    .question(`Force the release of ${quoted(name)}? ${waiting}. [y/N] `)
    .catch(() => '')
  terminal.close()
  if (!/^y(es)?$/i.test(answer.trim())) throw new Exit(CODES.busy, 'Nothing was changed')
}

function ownersOf({ holders }: LockInUse): string {
  return holders
    .map(({ owner }) => owner)
    .sort()
    .join()
}

/** Releases the lock through the object that matches its stored type. */
async function take(holdfast: Holdfast, { name, type, holders }: LockInUse): Promise<boolean> {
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
      // Also notifies the head of the queue, if there is one.
      return holdfast.fairLock(name).forceRelease()
  }
}
