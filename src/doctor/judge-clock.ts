import type { PrimaryFacts } from '../engine/facts.js'
import { whole, type Find, type Finding } from './finding.js'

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
        'semaphore permits and entries in the queue of a fair lock expire at a time set by clients: with clock skew they expire early, while still held, or late. Other locks do not use client clocks.',
      remedy: 'use NTP or chrony to sync the clocks of servers and clients.',
    }),
  ]
}
