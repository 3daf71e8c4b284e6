/** Compares the statements of a lock's waitlist with the model. */
import { describe } from 'vitest'
import { POOLS } from '../../../contract/sql-contracts.ts'
import { expectAgreement } from '../../../properties/compare-histories.ts'
import { DatabaseHarness } from '../../../properties/database-harness.ts'
import { testWithHarness } from '../../../properties/harness-fixture.ts'
import { NotificationRecorder } from '../../../properties/notification-recorder.ts'
import { WAITLISTED } from '../../../properties/waitlist-history.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { IS_FULL_MATRIX } from '../../../support/matrix.ts'

const numRuns = IS_FULL_MATRIX ? 40 : 8

const test = testWithHarness(async () => {
  const server = await startPostgres({ fast: true })
  const harness = await DatabaseHarness.open(() => Promise.resolve(server), POOLS.pg)
  harness.notifications = await NotificationRecorder.open(server.url)
  return harness
})

// A single acquire usually takes the fast path. The acquires of a batch read the rows first.
describe.each([
  ['one at a time', false],
  ['in concurrent batches', true],
])('with operations %s, the waitlist on PostgreSQL', (_, batched) => {
  test.for(Object.entries(WAITLISTED))(
    'matches the model on random histories of a %s',
    ([, { histories, view }], { harness }) =>
      expectAgreement(histories, (history) => harness.send(history, view, batched), { numRuns }),
  )
})
