import { replicationFaults } from '../faults/databases/replication.suite.js'
import { MARIADB } from '../faults/databases/scene.js'
import { semiSynchronous } from '../support/databases/mysql-replication.js'

// MariaDB answers a commit whose wait KILL QUERY has ended like any other, so no client can notice that.
// With AFTER_SYNC, KILL CONNECTION does the same to the other commits of its group.
for (const waitPoint of ['AFTER_COMMIT', 'AFTER_SYNC'] as const)
  replicationFaults({
    title: `MariaDB with a semi-synchronous replica, ${waitPoint}`,
    replication: semiSynchronous('mariadb', waitPoint),
    pools: { mysql2: MARIADB.openPool },
    endings: waitPoint === 'AFTER_COMMIT' ? ['terminate', 'timeout'] : ['timeout'],
  })
