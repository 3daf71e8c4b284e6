/** Compares the statements of a lock's waitlist with the model. */
import { describe } from 'vitest'
import { POOLS } from '../../../contract/sql-contracts.js'
import { expectAgreement } from '../../../properties/compare-histories.js'
import { DatabaseHarness } from '../../../properties/database-harness.js'
import { testWithHarness } from '../../../properties/harness-fixture.js'
import { NotificationRecorder } from '../../../properties/notification-recorder.js'
import { WAITLISTED } from '../../../properties/waitlist-history.js'
import { startPostgres } from '../../../support/databases/postgres.js'
import { IS_FULL_MATRIX } from '../../../support/matrix.js'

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
