import { expect, test } from 'vitest'
import { connect } from '../../../../src/index.ts'
import { doctorOn } from '../doctor.suite.ts'
import { PASSWORD, USER } from '../../../support/databases/access.ts'
import { startMariadb } from '../../../support/databases/mysql.ts'

doctorOn({
  start: startMariadb,
  product: /^MariaDB \d+\.\d+\.\d+, database test/,
  semiSync: ['SET GLOBAL rpl_semi_sync_master_enabled = ON'],
  replicateFrom: (port) => [
    `CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = ${port}, MASTER_USER = '${USER}', MASTER_PASSWORD = '${PASSWORD}'`,
    'START SLAVE',
  ],
})

test.for([
  ['without a binary log', { rpl_semi_sync_master_wait_no_slave: 'ON' }],
  ['that waits only for connected replicas', { log_bin: 'log', rpl_semi_sync_master_wait_no_slave: 'OFF' }],
] as const)(
  'the doctor accepts a lone semi-synchronous server %s, which grants locks',
  async ([, settings]) => {
    await using server = await startMariadb({
      fast: true,
      settings: { rpl_semi_sync_master_enabled: 'ON', rpl_semi_sync_master_timeout: 3_600_000, ...settings },
    })
    await using holdfast = await connect(server.url)
    await holdfast.lock('job').using(() => undefined)
    const { findings } = await holdfast.doctor()
    expect(findings.filter(({ severity }) => severity === 'error')).toEqual([])
  },
)
