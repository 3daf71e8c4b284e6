import type { PermitSemaphore, TotalSource } from 'holdfast'
import { withConnection, withInspection } from '../connection.ts'
import { print } from '../output/print.ts'
import { formatJson } from '../output/text.ts'
import type { OutputOptions } from './inspect.ts'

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

/** Lets the total follow the option of the next caller. */
export async function resetSemaphore(name: string, options: OutputOptions): Promise<void> {
  await withConnection(options, {}, async (holdfast) => {
    const semaphore = holdfast.permitSemaphore(name)
    await semaphore.resetTotal()
    await printPermits(semaphore, options)
  })
}

const SOURCE_TEXTS: Readonly<Record<TotalSource, string>> = {
  option: 'follows --permits or the permits option',
  set: 'was set, and stands until "holdfast semaphore reset"',
  other: 'stands until a caller asks for the same number',
}

async function printPermits(semaphore: PermitSemaphore, options: OutputOptions): Promise<void> {
  const { name } = semaphore
  const source = await semaphore.totalSource()
  const [total, available] = [await semaphore.total(), await semaphore.available()]
  if (options.json === true) print(formatJson({ name, total, available, source }))
  else if (source === null) print('no such semaphore: its first use sets the total')
  else print(`${String(available)} of ${String(total)} permits available; the total ${SOURCE_TEXTS[source]}`)
}
