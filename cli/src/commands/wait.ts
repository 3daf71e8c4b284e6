import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError } from 'holdfast'
import { inspecting } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { findLock } from '../find-lock.js'
import { interruptible } from '../interruptible.js'
import { Looks } from '../poller.js'
import { print } from '../output/print.js'
import { json, quoted } from '../output/text.js'
import type { LookOptions } from './inspect.js'

const FIRST_MS = 100
const LONGEST_MS = 2_000

/** Waits until a lock is free, without taking it. @throws Exit if `-w` expires while it is held or during an outage */
export async function waitFor(name: string, options: LookOptions): Promise<void> {
  const untilMs = performance.now() + (options.wait ?? Infinity) * 1_000
  const held = await inspecting(options, (holdfast) =>
    interruptible(async (signal) => {
      const looks = new Looks()
      for (let ms = FIRST_MS; ; ms = Math.min(ms * 2, LONGEST_MS)) {
        const found = await looks.outcomeOf(findLock(holdfast, name))
        if (found === undefined) return false
        const leftMs = untilMs - performance.now()
        if (leftMs <= 0 && found instanceof UnavailableError) throw found
        if (leftMs <= 0) return true
        await sleep(Math.min(ms, leftMs), undefined, { signal }).catch(() => undefined)
        signal.throwIfAborted()
      }
    }),
  )
  if (options.json === true) print(json({ name, held }))
  if (held) throw new Exit(CODES.busy, `${quoted(name)} is still held`)
}
