import { expect, it } from 'vitest'
import { Deadline } from '../../../../../src/lease/hold/deadline.ts'
import type { ClientSession } from '../../../../../src/stores/zookeeper/clients/client-session.ts'
import { ZnodeSession } from '../../../../../src/stores/zookeeper/znodes/session.ts'
import { ManualClock } from '../../../../../src/util/clock.ts'

it.for([0, 0.01, 0.5])(
  'with a clockDrift of %d, no lease starts after its write, or outlasts the longest one that the write confirms',
  (drift) => {
    const stub: Partial<ClientSession> = { timeoutMs: 30_000 }
    const session = new ZnodeSession(stub as ClientSession, '', { clockDrift: drift })
    const sentAtMs = 100_000
    for (let confirmedAtMs = sentAtMs - session.validityMs; confirmedAtMs <= sentAtMs; confirmedAtMs += 500) {
      const deadlineOf = (ttlMs: number): number => {
        const startMs = session.leaseStartMs({ sentAtMs, confirmedAtMs }, ttlMs)
        expect(startMs).toBeLessThanOrEqual(sentAtMs)
        const acknowledgement = { sentAtMs: startMs, wallOffsetMs: 0, ttlMs }
        return new Deadline({ clock: new ManualClock(), drift, trustMs: session.validityMs, acknowledgement })
          .atMs
      }
      const latestMs = confirmedAtMs + session.validityMs * (1 - drift)
      for (const ttlMs of [10, 1_000, 5_000, 19_999, 20_000, 600_000])
        expect(deadlineOf(ttlMs)).toBeLessThanOrEqual(latestMs)
    }
  },
)
