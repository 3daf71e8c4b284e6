import { test } from 'vitest'
import { connect } from '../../../../src/index.ts'
import { expectToOutlast, PATIENT } from '../../../contract/refusals.ts'
import { PASSWORD, USER } from '../../../support/databases/access.ts'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.ts'
import { startMysql } from '../../../support/databases/mysql.ts'
import { withPublicKeyRetrieval } from '../mysql-connections.ts'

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
