import { connected, inspecting } from '../connection.js'
import { CODES, Exit } from '../exit.js'
import { interruptible } from '../interruptible.js'
import { isWatched, note, print } from '../output/print.js'
import { json, quoted } from '../output/text.js'
import type { LookOptions } from './inspect.js'

/** Creates a latch. @throws Exit if it is already set */
export async function setLatch(
  name: string,
  count: number,
  options: LookOptions & { readonly ttl?: number },
): Promise<void> {
  const ttl = options.ttl === undefined ? undefined : options.ttl * 1_000
  const isSet = await connected(options, {}, (holdfast) =>
    holdfast.countDownLatch(name).trySetCount(count, { ttl }),
  )
  if (!isSet) throw new Exit(CODES.busy, `The latch ${quoted(name)} is already set`)
  printCount(name, count, options)
}

/** Counts a latch down by one. */
export async function countDown(name: string, options: LookOptions): Promise<void> {
  const count = await connected(options, {}, (holdfast) => holdfast.countDownLatch(name).countDown())
  printCount(name, count, options)
}

/** Prints a latch's count. */
export async function showLatch(name: string, options: LookOptions): Promise<void> {
  const count = await inspecting(options, (holdfast) => holdfast.countDownLatch(name).getCount())
  if (count === 0) noteMissing(name)
  printCount(name, count, options)
}

/** Waits until a latch is open. @throws Exit if `-w` expires first */
export async function waitForLatch(name: string, options: LookOptions): Promise<void> {
  const untilMs = performance.now() + (options.wait ?? Infinity) * 1_000
  const open = await inspecting(options, async (holdfast) => {
    const latch = holdfast.countDownLatch(name)
    // The hint is optional, so its read must not end a wait that would survive the outage.
    if (isWatched() && (await latch.getCount().catch(() => undefined)) === 0) noteMissing(name)
    const waitTime = Math.max(0, untilMs - performance.now())
    return interruptible((signal) => latch.tryWait({ waitTime, signal }))
  })
  if (options.json === true) print(json({ name, open }))
  if (!open) throw new Exit(CODES.busy, `The latch ${quoted(name)} has not reached zero`)
}

/** Deletes a latch, which releases its waiters. @throws Exit if it does not exist */
export async function deleteLatch(name: string, options: LookOptions): Promise<void> {
  const deleted = await connected(options, {}, (holdfast) => holdfast.countDownLatch(name).delete())
  if (options.json === true) print(json({ name, deleted }))
  if (!deleted) throw new Exit(CODES.busy, `There is no latch ${quoted(name)}`)
}

function printCount(name: string, count: number, options: LookOptions): void {
  print(options.json === true ? json({ name, count }) : String(count))
}

/** A latch is deleted when it reaches zero, so a mistyped name looks like an open latch. */
function noteMissing(name: string): void {
  note(`There is no latch ${quoted(name)}: it has reached zero or was never set. Both count as open`)
}
