/** How often a short wait fails among patient callers, beside the release that had no queue. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect, test, vi } from 'vitest'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import type { Version } from '../search/scenario.ts'
import { withFleet } from './fleet.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const CALL_COUNT = 60
const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

/** Returns the share of calls that time out, while eight other processes ask for the lock without a pause. */
function failureRate(holdMs: number, waitTime: number, version?: Version): Promise<number> {
  return withFleet(servers, { store: 'redis', kind: 'lock' }, async (fleet) => {
    const hurried = await fleet.add('hurried', version)
    let isDone = false
    const loops = (await fleet.addMany('patient', 8, version)).map(async (member) => {
      while (!isDone) await member.call(holdMs, { waitTime: 60_000 })
    })
    let failureCount = 0
    for (let i = 0; i < CALL_COUNT; i++) {
      await sleep(holdMs * (2 + Math.random()))
      if ((await hurried.call(holdMs, { waitTime })) !== 'served') failureCount += 1
    }
    isDone = true
    await Promise.all(loops)
    return failureCount / CALL_COUNT
  })
}

test.for([
  [5, 50],
  [20, 50],
  [20, 150],
  [50, 150],
  [50, 300],
  [200, 300],
  [200, 1_000],
] as const)(
  'with holds of %i ms, a waitTime of %i ms fails hardly more often than in e1316e93',
  async ([holdMs, waitTime], { annotate }) => {
    const [before, now] = [
      await failureRate(holdMs, waitTime, 'e1316e93'),
      await failureRate(holdMs, waitTime),
    ]
    await annotate(`${(100 * now).toFixed(0)} % fail, against ${(100 * before).toFixed(0)} %`)
    expect(now).toBeLessThanOrEqual(before + 0.15)
  },
)
