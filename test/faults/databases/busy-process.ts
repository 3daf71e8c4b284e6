/**
 * A process that uses a read lock and a semaphore from several callers at once. It tells its parent when it has
 * connected, and after the parent's answer sends its report. Arguments: the library's entry file and the address.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type * as Library from '../../../src/index.ts'
import { RowStatements } from '../../../src/stores/sql/rows/statements.ts'

/** The times are those of the machine's monotonic clock, which all processes share. */
export interface Hold {
  readonly kind: 'read' | 'write' | 'permit'
  readonly from: number
  readonly to: number
  readonly outcome: string
}

export interface Report {
  readonly holds: readonly Hold[]
  /** The family of each exchange or patch that it has sent. Empty for another release. */
  readonly edited: readonly string[]
}

const CALLS = 40
const [entry = '', url = ''] = process.argv.slice(2)
const { connect } = (await import(entry)) as typeof Library
// No lease expires during the test, so a lost release stays in the row.
const holdfast = await connect(url, { commandTimeout: 30_000, lockWatchdogTimeout: 600_000, longWait: 0 })
const { read, write } = holdfast.readWriteLock('document')
const objects = { read, write, permit: holdfast.permitSemaphore('pool', { permits: 5 }) }
const holds: Hold[] = []
const edited: string[] = []
for (const method of ['exchange', 'patch']) {
  const original = Reflect.get(RowStatements.prototype, method) as (...args: unknown[]) => unknown
  Reflect.set(RowStatements.prototype, method, function (this: RowStatements, ...args: [{ family: string }]) {
    edited.push(args[0].family)
    return original.apply(this, args)
  })
}

async function hold(kind: Hold['kind']): Promise<void> {
  const lease = await objects[kind].acquire({ waitTime: 30_000, pollInterval: 50 })
  const from = Number(process.hrtime.bigint())
  await sleep(2)
  holds.push({ kind, from, to: Number(process.hrtime.bigint()), outcome: await lease.release() })
}

process.send?.('connected')
await new Promise((resolve) => process.once('message', resolve))
await Promise.all(
  (['read', 'read', 'permit', 'permit'] as const).map(async (kind, caller) => {
    for (let i = 1; i <= CALLS; i++) await hold(caller === 0 && i % 15 === 0 ? 'write' : kind)
  }),
)
await holdfast.close()
process.send?.({ holds, edited } satisfies Report, () => process.disconnect?.())
