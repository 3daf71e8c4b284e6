import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError } from 'holdfast'
import { withInspection } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { findLock } from '../find-lock.ts'
import { interruptible } from '../interruptible.ts'
import { Poller } from '../poller.ts'
import { print } from '../output/print.ts'
import { withScanNotice } from '../output/scan-notice.ts'
import { formatJson, quoted } from '../output/text.ts'
import type { OutputOptions } from './inspect.ts'

const MIN_POLL_MS = 100
const MAX_POLL_MS = 2_000

/**
 * Waits until a lock is free, without taking it.
 * @throws Exit if `-w` expires while the lock is held or the server is unavailable
 */
export async function waitUntilFree(name: string, options: OutputOptions): Promise<void> {
  const deadlineMs = performance.now() + (options.wait ?? Infinity) * 1_000
  const isStillHeld = await withInspection(options, (holdfast) =>
    interruptible(async (signal) => {
      const poller = new Poller()
      for (let pollDelayMs = MIN_POLL_MS; ; pollDelayMs = Math.min(pollDelayMs * 2, MAX_POLL_MS)) {
        const pollResult = await poller.poll(withScanNotice(findLock(holdfast, name)))
        if (pollResult === undefined) return false
        const remainingMs = deadlineMs - performance.now()
        if (remainingMs <= 0 && pollResult instanceof UnavailableError) throw pollResult
        if (remainingMs <= 0) return true
        await sleep(Math.min(pollDelayMs, remainingMs), undefined, { signal }).catch(() => undefined)
        signal.throwIfAborted()
      }
    }),
  )
  if (options.json === true) print(formatJson({ name, held: isStillHeld }))
  if (isStillHeld) throw new Exit(EXIT_CODES.busy, `${quoted(name)} is still held`)
}
