import { doctorOn } from '../doctor.suite.js'
import { PASSWORD, USER } from '../../../support/databases/access.js'
import { startMariadb } from '../../../support/databases/mysql.js'

doctorOn({
  start: startMariadb,
  product: /^MariaDB \d+\.\d+\.\d+, database test/,
  semiSync: ['SET GLOBAL rpl_semi_sync_master_enabled = ON'],
  replicateFrom: (port) => [
    `CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = ${port}, MASTER_USER = '${USER}', MASTER_PASSWORD = '${PASSWORD}'`,
    'START SLAVE',
  ],
})
