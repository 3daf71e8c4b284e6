import { describe, expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { replicationFaults } from '../../../faults/databases/replication.suite.js'
import { MARIADB } from '../../../faults/databases/fixture.js'
import { semiSynchronous } from '../../../support/databases/mysql-replication.js'
import { ReplicatedDatabase } from '../../../support/databases/replicated.js'

// With AFTER_SYNC, killing a waiting session also acknowledges the other commits of its group: see below.
for (const waitPoint of ['AFTER_COMMIT', 'AFTER_SYNC'] as const)
  replicationFaults({
    title: `MariaDB with a semi-synchronous replica, ${waitPoint}`,
    replication: semiSynchronous('mariadb', waitPoint),
    pools: { mysql2: MARIADB.openPool },
    endings: waitPoint === 'AFTER_COMMIT' ? ['terminate', 'timeout'] : ['timeout'],
  })

describe('known limitation: MariaDB can silently acknowledge a commit that its replica has not received', () => {
  type Grant = () => Promise<unknown>

  const causes: Record<string, (database: ReplicatedDatabase, grant: Grant) => Promise<unknown>> = {
    'KILL QUERY': (database, grant) => database.interruptDuring('cancel', grant()),
    'the fallback to asynchronous replication': async ({ primary }, grant) => {
      const admin = await MARIADB.openConnection(primary.url)
      await admin.query('SET GLOBAL rpl_semi_sync_master_timeout = 100')
      await admin.end()
      await grant()
    },
  }

  test.each(Object.entries(causes))(
    'after %s, a failover causes the same fencing token to be issued twice',
    async (_, cause) => {
      await using database = await ReplicatedDatabase.start(semiSynchronous('mariadb', 'AFTER_COMMIT'))
      const tokens: number[] = []
      const grant = async () => {
        await using holdfast = await Holdfast.connect(database.primary.url, { identity: false })
        await holdfast.fencedLock('stock').using(({ token }) => tokens.push(token))
      }
      await grant()
      database.cut()
      await cause(database, grant)
      await database.promote()
      await grant()
      expect(tokens).toEqual([1, 2, 2])
    },
  )
})
