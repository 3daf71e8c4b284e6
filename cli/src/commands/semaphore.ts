import type { PermitSemaphore } from 'holdfast'
import { connected, inspecting } from '../connection.js'
import { print } from '../output/print.js'
import { json } from '../output/text.js'
import type { LookOptions } from './inspect.js'

/** Prints the available and total permits. */
export async function showSemaphore(name: string, options: LookOptions): Promise<void> {
  await inspecting(options, (holdfast) => printPermits(holdfast.permitSemaphore(name), options))
}

/** Sets the total number of permits. Holders keep theirs. */
export async function setSemaphore(name: string, permits: number, options: LookOptions): Promise<void> {
  await connected(options, {}, async (holdfast) => {
    const semaphore = holdfast.permitSemaphore(name)
    await semaphore.set(permits)
    await printPermits(semaphore, options)
  })
}

async function printPermits(semaphore: PermitSemaphore, options: LookOptions): Promise<void> {
  const [total, available] = [await semaphore.total(), await semaphore.available()]
  if (options.json === true) print(json({ name: semaphore.name, total, available }))
  else print(`${String(available)} of ${String(total)} permits available`)
}
