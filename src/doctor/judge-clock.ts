import type { PrimaryFacts } from '../engine/examination.js'
import type { Find, Finding } from './finding.js'

/** Checks the clock offset between server and client, allowing for measurement error. */
export function judgeClock({ clock }: PrimaryFacts, toleranceMs: number, find: Find): readonly Finding[] {
  if ('why' in clock) return []
  const { offsetMs, uncertaintyMs } = clock.value
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  const side = offsetMs > 0 ? 'ahead of' : 'behind'
  return [
    find('warning', 'clock-offset', {
      what: `The server's clock is ${whole(Math.abs(offsetMs))} ms ${side} this process's (to within ${whole(uncertaintyMs)} ms); ${whole(toleranceMs)} ms are tolerated.`,
      consequence:
        'permits of semaphores and places in the queue of a fair lock end at a time that clients write: with clocks that differ they end early, under their holders, or late. Other locks do not use clocks of clients.',
      remedy: 'let NTP or chrony keep the clocks of servers and clients.',
    }),
  ]
}

function whole(ms: number): string {
  return String(Math.ceil(ms))
}
