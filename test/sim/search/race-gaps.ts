/** What a holder in a race waits for before each change of its lease, and before its release. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holder } from './race-workload.ts'
import { MAX_AIM_MS } from './scenario.ts'

/** Returns a random time of up to two round trips. */
const roundTripMsOf = ({ call: { operation, random } }: Holder): number =>
  4 * operation.worker.process.link.latencyMs * random.next()

export const GAPS = {
  nothing: () => undefined,
  'a round trip': (holder) => sleep(roundTripMsOf(holder)),
  'a while': ({ call: { operation, random } }) => sleep(operation.plan.holdMs * random.next()),
  'the last change': ({ lastChange }) => lastChange,
  // The server has then executed a command of this process, whose reply is on its way.
  'a command in flight': async ({ call: { operation } }) => {
    await Promise.race([operation.worker.untilStep('command'), sleep(MAX_AIM_MS)])
    await sleep(1)
  },
  'the end of the lease': (holder) => sleep(Math.min(2_000, holder.lease.remaining) - roundTripMsOf(holder)),
} satisfies Record<string, (holder: Holder) => Promise<unknown> | undefined>

export type GapName = keyof typeof GAPS
export const GAP_NAMES = Object.keys(GAPS) as GapName[]
