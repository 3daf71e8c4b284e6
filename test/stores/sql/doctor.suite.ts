/** Tests the doctor on a real MySQL or MariaDB server. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { createConnection, type Connection } from 'mysql2/promise'
import { afterAll, beforeAll, describe, expect, it, test } from 'vitest'
import { POOLS } from '../../contract/sql-contracts.ts'
import { PASSWORD, USER } from '../../support/databases/access.ts'
import type { DatabaseOptions, DatabaseServer } from '../../support/databases/server.ts'
import { eventually } from '../../support/eventually.ts'
import {
  problemCodes,
  runDoctor,
  findingCodes,
  findingText,
  HEALTHY_FINDINGS,
  type DoctorRunOptions,
} from './doctor.ts'
import { withPublicKeyRetrieval } from './mysql-connections.ts'

/** The parts of the suite that differ between MySQL and MariaDB. */
export interface DoctorSuiteOptions {
  readonly start: (options?: DatabaseOptions) => Promise<DatabaseServer>
  readonly product: RegExp
  /** Returns the statements that start replication from the server at this port. */
  readonly replicateFrom: (port: number) => readonly string[]
  /** The statements that enable semi-synchronous replication on a primary. */
  readonly semiSync: readonly string[]
}

export function doctorOn({ start, product, replicateFrom, semiSync }: DoctorSuiteOptions): void {
  let server: DatabaseServer
  let admin: Connection
  beforeAll(async () => {
    server = await start()
    admin = await createConnection(urlOf(server))
  })
  afterAll(async () => {
    await admin.end()
    await server.stop()
  })

  const diagnose = (options?: DoctorRunOptions, url = urlOf(server)) => runDoctor(POOLS.mysql2, url, options)

  /** Runs `work` with a server-wide setting changed, then restores the setting. */
  const withGlobalSetting = async <T>(setting: string, value: number, work: () => Promise<T>): Promise<T> => {
    const [[before]] = (await admin.query({
      sql: `SELECT @@GLOBAL.${setting}`,
      rowsAsArray: true,
    })) as unknown as [[[number]]]
    await admin.query(`SET GLOBAL ${setting} = ${value}`)
    try {
      return await work()
    } finally {
      await admin.query(`SET GLOBAL ${setting} = ${before[0]}`)
    }
  }

  test('the doctor reports no warning or error for a healthy server, and creates no table', async () => {
    const report = await diagnose({ table: 'never_made' })
    expect(findingCodes(report)).toEqual(HEALTHY_FINDINGS)
    expect(report.ok).toBe(true)
    expect(report.places).toEqual([`mysql://127.0.0.1:${server.port}/test`])
    expect(findingText(report, 'database-table')).toMatch(product)
    expect(findingText(report, 'database-table')).toContain(
      'the table test.never_made, which the first lock will create.',
    )
    expect((await admin.query("SHOW TABLES LIKE 'never_made'"))[0]).toEqual([])
  })

  test('the doctor warns of a login without TLS only on MySQL, whose users need its cache', async () => {
    const report = await diagnose({}, server.url.replace(/^mariadb/, 'mysql'))
    const warnings = product.test('MySQL 9.0') ? ['login-cached (warning)'] : []
    expect(findingCodes(report)).toEqual([...HEALTHY_FINDINGS, ...warnings].sort())
  })

  test("the doctor reports an existing table's size, and an error if the table uses MyISAM", async () => {
    const report = await diagnose({ takeLockFirst: true, table: 'kept' })
    expect(findingCodes(report)).toEqual(HEALTHY_FINDINGS)
    expect(findingText(report, 'database-table')).toMatch(/the table test\.kept of \d+ kB\./)
    await admin.query('ALTER TABLE kept ENGINE = MyISAM')
    expect(findingCodes(await diagnose({ table: 'kept' }))).toEqual([
      ...HEALTHY_FINDINGS,
      'table-engine (error)',
    ])
  })

  test('the doctor reports a table without a primary key', async () => {
    await diagnose({ takeLockFirst: true, table: 'keyless' })
    await admin.query('ALTER TABLE keyless DROP PRIMARY KEY')
    const report = await diagnose({ table: 'keyless' })
    expect(problemCodes(report)).toEqual(['table-unfit (error)'])
    expect(findingText(report, 'table-unfit')).toMatch(
      /Key 'PRIMARY' doesn't exist.*CREATE TABLE IF NOT EXISTS `\w+`\.`keyless`/,
    )
  })

  test('the doctor reports extra columns only if they make every INSERT fail', async () => {
    await diagnose({ takeLockFirst: true, table: 'wider' })
    await admin.query(`ALTER TABLE wider ADD note TEXT, ADD tries INT NOT NULL DEFAULT 0, ADD kind ENUM('a') NOT NULL,
      ADD serial INT NOT NULL AUTO_INCREMENT UNIQUE`)
    await admin.query('TRUNCATE wider')
    expect(findingCodes(await diagnose({ takeLockFirst: true, table: 'wider' }))).toEqual(HEALTHY_FINDINGS)
    await admin.query('ALTER TABLE wider ADD tenant INT NOT NULL')
    const report = await diagnose({ table: 'wider' })
    expect(problemCodes(report)).toEqual(['table-unfit (error)'])
    expect(findingText(report, 'table-unfit')).toContain('does not set: tenant.')
  })

  test('the doctor warns if commits are not flushed to disk', async () => {
    const report = await withGlobalSetting('innodb_flush_log_at_trx_commit', 2, () => diagnose())
    expect(findingCodes(report)).toEqual(['commit-not-durable (warning)', ...HEALTHY_FINDINGS])
    expect(findingText(report, 'commit-not-durable')).toContain('innodb_flush_log_at_trx_commit is 2.')
  })

  test('the doctor reports a read-only server', async () => {
    const report = await withGlobalSetting('read_only', 1, () => diagnose())
    expect(problemCodes(report)).toEqual(['read-only (error)'])
  })

  test('the doctor reports a URL without a database', async () => {
    const report = await diagnose({}, urlOf(server).replace('/test', '/'))
    expect(problemCodes(report)).toEqual(['table-missing (error)'])
    expect(findingText(report, 'table-missing')).toContain('No database selected')
    expect(findingText(report, 'table-missing')).toContain('name a database in the address')
  })

  describe("the doctor, checking the user's privileges,", () => {
    const newUser = async (name: string, privilege: string): Promise<string> => {
      await admin.query(`CREATE USER ${name} IDENTIFIED BY '${PASSWORD}'`)
      await admin.query(`GRANT ${privilege} TO ${name}`)
      return urlOf(server).replace(`${USER}:`, `${name}:`)
    }

    it('gives the CREATE TABLE statement if the table is missing and the user cannot create it', async () => {
      const url = await newUser('maker', 'SELECT ON test.*')
      const report = await diagnose({ table: 'missing' }, url)
      expect(problemCodes(report)).toEqual(['table-missing (error)'])
      expect(findingText(report, 'not-told')).toMatch(/PROCESS/)
      expect(findingText(report, 'table-missing')).toMatch(
        /CREATE command denied.*CREATE TABLE IF NOT EXISTS `\w+`\.`missing` \( id/,
      )
    })

    it('lists exactly the missing privileges', async () => {
      await diagnose({ takeLockFirst: true, table: 'guarded' })
      const url = await newUser('reader', 'SELECT, INSERT ON test.guarded')
      const report = await diagnose({ table: 'guarded' }, url)
      expect(problemCodes(report)).toEqual(['table-rights (error)'])
      expect(findingText(report, 'table-rights')).toContain('GRANT UPDATE, DELETE ON `test`.`guarded`')
    })

    it('does not advise rebuilding a table that the user cannot see', async () => {
      await diagnose({ takeLockFirst: true, table: 'hidden' })
      const url = await newUser('stranger', 'CREATE ON test.another')
      expect(problemCodes(await diagnose({ table: 'hidden' }, url))).toEqual(['table-rights (error)'])
    })
  })

  test('the doctor reports asynchronous replication, a writable replica, and semi-synchronous replication that can fall back to asynchronous', async () => {
    await using primary = await start({ fast: true, settings: { log_bin: 'log', server_id: 1 } })
    await using replica = await start({ fast: true, settings: { server_id: 2 } })
    // Both servers start from a copy of the same data directory, and MySQL refuses to replicate between equal UUIDs.
    await replica.kill()
    rmSync(join(replica.dir, 'data', 'auto.cnf'), { force: true })
    await replica.start()
    const connection = await createConnection(urlOf(replica))
    for (const statement of replicateFrom(primary.port)) await connection.query(statement)
    await connection.end()
    await eventually(
      async () => findingCodes(await diagnose({}, urlOf(primary))).includes('replication-async (warning)'),
      'the primary has a replica',
    )
    const report = await diagnose({}, urlOf(replica))
    expect(findingText(report, 'not-primary')).toContain(`(of 127.0.0.1:${primary.port}) that accepts writes`)
    const source = await createConnection(urlOf(primary))
    for (const statement of semiSync) await source.query(statement)
    await source.end()
    const halfEnabled = await diagnose({}, urlOf(primary))
    expect(findingText(halfEnabled, 'replication-fallback')).toContain('after 10 s')
    expect(findingText(halfEnabled, 'replication-unmet')).toContain('no connected replica uses it')
  })
}

function urlOf({ url }: DatabaseServer): string {
  return withPublicKeyRetrieval(url).replace(/^mariadb/, 'mysql')
}
