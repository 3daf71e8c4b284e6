/** Tests which rounds of the hand-over workload reach the wake-up check. */
import { expect, test } from 'vitest'
import { Random } from '../../../safety/random.ts'
import { HAND_OVER_PREFIX, handOverRound } from '../../../safety/workloads/hand-overs.ts'
import { connect } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { startProxy } from '../../support/proxy.ts'
import { startRedis } from '../../support/server.ts'

/** Always picks the plain lock. */
class FirstChoice extends Random {
  override next() {
    return 0
  }
}

test('a round is judged unless its preparation was slow, and leaves the lock free', async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  await using holder = await connect(proxy.url)
  await using waiter = await connect(server.url)
  const pair = { holder, waiter, workerName: '1.1', round: 1, polls: false }
  const lock = waiter.lock(`${HAND_OVER_PREFIX}1.1#1: lock`)
  const round = () => handOverRound(pair, new FirstChoice(0))

  await eventually(async () => typeof (await round())?.grantedAt === 'number', 'a round is recorded')

  // The holder's grant is late, as it is after a restart that the waiter has yet to notice.
  proxy.delayReplies(1_100)
  expect(await round()).toBeUndefined()
  await proxy.pass()
  expect(await lock.isLocked()).toBe(false)
})
