import { replicationFaults } from '../../../faults/databases/replication.suite.js'
import { MYSQL } from '../../../faults/databases/fixture.js'
import { semiSynchronous } from '../../../support/databases/mysql-replication.js'

for (const waitPoint of ['AFTER_COMMIT', 'AFTER_SYNC'] as const)
  replicationFaults({
    title: `MySQL with a semi-synchronous replica, ${waitPoint}`,
    replication: semiSynchronous('mysql', waitPoint),
    pools: { mysql2: MYSQL.openPool },
    // MySQL keeps waiting after KILL QUERY, so those calls time out.
    endings: waitPoint === 'AFTER_COMMIT' ? ['cancel', 'terminate'] : ['terminate'],
  })
