import { test } from 'vitest'
import { connect } from '../../../../src/index.js'
import { expectToOutlast, PATIENT } from '../../../contract/refusals.js'
import { PASSWORD, USER } from '../../../support/databases/access.js'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.js'
import { startMysql } from '../../../support/databases/mysql.js'
import { withPublicKeyRetrieval } from '../mysql-connections.js'

test('offline mode is an outage, and not a refused login', async () => {
  await using server = await startMysql({ fast: true })
  const query = (statement: string) => MYSQL_CLIENTS.mysql2(server.url, statement)
  // Offline mode does not apply to administrators.
  await query(`CREATE USER plain IDENTIFIED BY '${PASSWORD}'`)
  await query('GRANT ALL ON * TO plain')
  const url = withPublicKeyRetrieval(server.url.replace(`//${USER}`, '//plain'))
  await using holdfast = await connect(url, PATIENT)
  await expectToOutlast(holdfast, 'offline', {
    begin: () => query('SET GLOBAL offline_mode = ON'),
    end: () => query('SET GLOBAL offline_mode = OFF'),
    reason: /offline mode/,
    isSilent: true,
  })
})
