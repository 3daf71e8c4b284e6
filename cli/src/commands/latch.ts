import { isHoldfastError } from 'holdfast'
import { withConnection, withInspection } from '../connection.ts'
import { EXIT_CODES, Exit } from '../exit.ts'
import { interruptible } from '../interruptible.ts'
import { isInteractive, logIfInteractive, print } from '../output/print.ts'
import { formatJson, quoted } from '../output/text.ts'
import type { OutputOptions } from './inspect.ts'

/** Creates a latch. @throws Exit if it is already set */
export async function setLatch(
  name: string,
  count: number,
  options: OutputOptions & { readonly ttl?: number },
): Promise<void> {
  const ttl = options.ttl === undefined ? undefined : options.ttl * 1_000
  const wasCreated = await withConnection(options, {}, (holdfast) =>
    holdfast.countDownLatch(name).trySetCount(count, { ttl }),
  )
  if (!wasCreated) throw new Exit(EXIT_CODES.busy, `The latch ${quoted(name)} is already set`)
  printCount(name, count, options)
}

/** Counts a latch down by one. */
export async function countDown(name: string, options: OutputOptions): Promise<void> {
  const count = await withConnection(options, {}, (holdfast) => holdfast.countDownLatch(name).countDown())
  printCount(name, count, options)
}

/** Prints a latch's count. */
export async function showLatch(name: string, options: OutputOptions): Promise<void> {
  const count = await withInspection(options, (holdfast) => holdfast.countDownLatch(name).getCount())
  if (count === 0) reportMissingLatch(name)
  printCount(name, count, options)
}

/** Waits until a latch is open. @throws Exit if `-w` or the latch expires first */
export async function waitForLatch(name: string, options: OutputOptions): Promise<void> {
  const deadlineMs = performance.now() + (options.wait ?? Infinity) * 1_000
  const problem = await withInspection(options, async (holdfast) => {
    const latch = holdfast.countDownLatch(name)
    // The count is read only to warn about a missing latch, so a failed read is ignored. The `tryWait` call
    // below keeps waiting through a server outage.
    if (isInteractive() && (await latch.getCount().catch(() => undefined)) === 0) reportMissingLatch(name)
    const waitTime = Math.max(0, deadlineMs - performance.now())
    try {
      return (await interruptible((signal) => latch.tryWait({ waitTime, signal })))
        ? undefined
        : 'has not reached zero'
    } catch (error) {
      if (!isHoldfastError(error, 'HOLDFAST_LATCH_EXPIRED')) throw error
      return 'expired before it reached zero, or the store has lost it. If its tasks need more time, set it with a longer --ttl'
    }
  })
  if (options.json === true) print(formatJson({ name, open: problem === undefined }))
  if (problem !== undefined) throw new Exit(EXIT_CODES.busy, `The latch ${quoted(name)} ${problem}`)
}

/** Deletes a latch, which releases its waiters. @throws Exit if it does not exist */
export async function deleteLatch(name: string, options: OutputOptions): Promise<void> {
  const deleted = await withConnection(options, {}, (holdfast) => holdfast.countDownLatch(name).delete())
  if (options.json === true) print(formatJson({ name, deleted }))
  if (!deleted) throw new Exit(EXIT_CODES.busy, `There is no latch ${quoted(name)}`)
}

function printCount(name: string, count: number, options: OutputOptions): void {
  print(options.json === true ? formatJson({ name, count }) : String(count))
}

/**
 * Reports that the latch does not exist. A missing latch counts as open, so without this message the
 * user would not notice a typo in the latch's name.
 */
function reportMissingLatch(name: string): void {
  logIfInteractive(
    `There is no latch ${quoted(name)}: it has reached zero or was never set. A missing latch counts as open`,
  )
}
