import type { PermitSemaphore } from 'holdfast'
import { withConnection, withInspection } from '../connection.js'
import { print } from '../output/print.js'
import { formatJson } from '../output/text.js'
import type { OutputOptions } from './inspect.js'

/** Prints the available and total permits. */
export async function showSemaphore(name: string, options: OutputOptions): Promise<void> {
  await withInspection(options, (holdfast) => printPermits(holdfast.permitSemaphore(name), options))
}

/** Sets the total number of permits. Permits that are already held stay valid. */
export async function setSemaphore(name: string, permits: number, options: OutputOptions): Promise<void> {
  await withConnection(options, {}, async (holdfast) => {
    const semaphore = holdfast.permitSemaphore(name)
    await semaphore.set(permits)
    await printPermits(semaphore, options)
  })
}

async function printPermits(semaphore: PermitSemaphore, options: OutputOptions): Promise<void> {
  const [total, available] = [await semaphore.total(), await semaphore.available()]
  if (options.json === true) print(formatJson({ name: semaphore.name, total, available }))
  else print(`${String(available)} of ${String(total)} permits available`)
}
