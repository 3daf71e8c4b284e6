import { expect, it } from 'vitest'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import { runtimeFixture } from '../../../../support/intercepting-engine.ts'
import { startProcessorTimer } from '../../../../support/processor-time.ts'

/** Starts `count` transfers among half as many accounts, and returns the processor time for each. */
async function costOf(count: number): Promise<number> {
  const { lock, runtime } = runtimeFixture()
  let state = 1
  const account = () => lock(`account:${(state = (state * 48_271) % 2_147_483_647) % (count / 2)}`)
  const elapsed = startProcessorTimer()
  await Promise.all(
    Array.from({ length: count }, () => new MultiLockImpl(runtime, [account(), account()]).using(() => 0)),
  )
  return elapsed() / count
}

it('processor time grows about linearly from 200 to 2,000 simultaneous multi-locks', async () => {
  const few = await costOf(200)
  expect(await costOf(2_000)).toBeLessThan(3 * few)
}, 120_000)
