import { test } from 'vitest'
import { BUSY_PROCESSES_TIMEOUT_MS, expectNoLostUpdate } from '../../../faults/databases/busy-processes.ts'
import { openFixture, POSTGRES } from '../../../faults/databases/fixture.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'

test.for(['directly', 'through PgBouncer'])(
  'concurrent processes lose no update of a busy read lock or semaphore, %s',
  { timeout: BUSY_PROCESSES_TIMEOUT_MS },
  async (route) => {
    await using fixture = await openFixture(POSTGRES, { settings: { fsync: 'off' } })
    const pooler = route === 'directly' ? undefined : await startPgbouncer({ server: fixture.server })
    fixture.defer(() => pooler?.stop())
    await expectNoLostUpdate(fixture, pooler?.url)
  },
)
