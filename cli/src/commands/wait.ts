import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError } from 'holdfast'
import { connected } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { interruptible } from '../interruptible.js'
import { Looks } from '../looks.js'
import { findLock, type LookOptions } from './look.js'

const FIRST_MS = 100
const LONGEST_MS = 2_000

/** Waits until nobody holds a lock, without taking it. @throws Exit if somebody still does at the end, or the server is away then */
export async function waitFor(
  name: string,
  options: LookOptions & { readonly wait?: number },
): Promise<void> {
  const untilMs = performance.now() + (options.wait ?? Infinity) * 1_000
  await connected(options, {}, (holdfast) =>
    interruptible(async (signal) => {
      const looks = new Looks()
      for (let ms = FIRST_MS; ; ms = Math.min(ms * 2, LONGEST_MS)) {
        const found = await looks.outcomeOf(findLock(holdfast, name))
        if (found === undefined) return
        const leftMs = untilMs - performance.now()
        if (leftMs <= 0)
          throw found instanceof UnavailableError ? found : new Exit(CODES.busy, `'${name}' is still held`)
        await sleep(Math.min(ms, leftMs), undefined, { signal }).catch(() => undefined)
        signal.throwIfAborted()
      }
    }),
  )
}
