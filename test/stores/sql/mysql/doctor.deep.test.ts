import { doctorOn } from '../doctor.suite.ts'
import { PASSWORD, USER } from '../../../support/databases/access.ts'
import { startMysql } from '../../../support/databases/mysql.ts'

doctorOn({
  start: startMysql,
  product: /^MySQL \d+\.\d+/,
  semiSync: [
    "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'",
    'SET GLOBAL rpl_semi_sync_source_enabled = ON',
  ],
  replicateFrom: (port) => [
    `CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = ${port}, SOURCE_USER = '${USER}', SOURCE_PASSWORD = '${PASSWORD}', GET_SOURCE_PUBLIC_KEY = 1`,
    'START REPLICA',
  ],
})
