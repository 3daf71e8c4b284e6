import { expect, test } from 'vitest'
import { connect } from '../../../../src/index.ts'
import { replicationFaults } from '../../../faults/databases/replication.suite.ts'
import { MYSQL } from '../../../faults/databases/fixture.ts'
import { MYSQL_CLIENTS } from '../../../support/databases/clients.ts'
import { semiSynchronous } from '../../../support/databases/mysql-replication.ts'
import { startMysql } from '../../../support/databases/mysql.ts'

for (const waitPoint of ['AFTER_COMMIT', 'AFTER_SYNC'] as const)
  replicationFaults({
    title: `MySQL with a semi-synchronous replica, ${waitPoint}`,
    replication: semiSynchronous('mysql', waitPoint),
    pools: { mysql2: MYSQL.openPool },
    // MySQL keeps waiting after KILL QUERY, so those calls time out.
    endings: waitPoint === 'AFTER_COMMIT' ? ['cancel', 'terminate'] : ['terminate'],
  })

test('a primary that is demoted with super_read_only grants no lock after a restart, until it is promoted', async () => {
  const settings: Record<string, string> = {}
  await using server = await startMysql({ fast: true, settings })
  const setInBothPlaces = async (name: string, value: string) => {
    await MYSQL_CLIENTS.mysql2(server.url, `SET GLOBAL ${name} = ${value}`)
    settings[name] = value
  }
  const lockAsAdministrator = async () => {
    await using holdfast = await connect(server.url, { commandTimeout: 20_000 })
    return await holdfast.lock('demoted').using({ waitTime: 0 }, () => 'granted')
  }
  expect(await lockAsAdministrator()).toBe('granted')

  await setInBothPlaces('super_read_only', 'ON')
  await server.restart()
  await expect(lockAsAdministrator()).rejects.toThrow('read-only')

  for (const name of ['super_read_only', 'read_only']) await setInBothPlaces(name, 'OFF')
  expect(await lockAsAdministrator()).toBe('granted')
}, 180_000)
