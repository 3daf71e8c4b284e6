/** MySQL asks for the password unless it has cached the login, and mysql2 sends it only over a protected connection. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createConnection, createPool, type Connection, type PoolOptions } from 'mysql2/promise'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { connect, createHoldfast } from '../../../../src/index.ts'
import { PASSWORD, USER } from '../../../support/databases/access.ts'
import { startMysql } from '../../../support/databases/mysql.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'
import { findingText, problemCodes } from '../doctor.ts'
import { withPublicKeyRetrieval } from '../mysql-connections.ts'

const IMPATIENT = { commandTimeout: 1_000, unavailableAfter: 1_000 }
const ADVICE = /\?sslrootcert=PATH.*ca\.pem.*\?sslmode=no-verify or \?allowPublicKeyRetrieval=true.*ssl\.ca/

let server: DatabaseServer
let admin: Connection
/** The address of a user who has privileges only on the database. */
let url: string
beforeAll(async () => {
  server = await startMysql()
  admin = await createConnection(server.url)
  await admin.query(`CREATE USER plain IDENTIFIED BY '${PASSWORD}', passwordless`)
  await admin.query('GRANT ALL ON test.* TO plain, passwordless')
  url = server.url.replace(`//${USER}`, '//plain')
})
afterAll(async () => {
  await admin.end()
  await server.stop()
})

const fileOf = (name: string): string => join(server.dir, 'data', name)

function poolWith(options: PoolOptions) {
  const pool = createPool({ uri: url, ...options })
  onTestFinished(() => pool.end())
  return pool
}

const STORES = { 'an address': () => url, 'a pool': () => poolWith({}) }

test.for(Object.entries(STORES))('the doctor warns of %s that needs the cache', async ([, open]) => {
  await (await createConnection(withPublicKeyRetrieval(url))).end()
  await using holdfast = createHoldfast(open())
  const report = await holdfast.doctor()
  expect(problemCodes(report)).toEqual(['login-cached (warning)'])
  expect(findingText(report, 'login-cached')).toMatch(ADVICE)
})

test('connect(), a call and the doctor give advice once the cache is empty', async () => {
  await admin.query('FLUSH PRIVILEGES')
  await expect(connect(url, IMPATIENT)).rejects.toThrow(ADVICE)
  await using holdfast = createHoldfast(poolWith({}), IMPATIENT)
  await expect(holdfast.lock('a').acquire()).rejects.toThrow(ADVICE)
  expect(findingText(await holdfast.doctor(), 'unreachable')).toMatch(ADVICE)
})

test.for(
  Object.entries({
    sslrootcert: () => `${url}?sslrootcert=${fileOf('ca.pem')}`,
    'sslmode=no-verify': () => `${url}?sslmode=no-verify`,
    allowPublicKeyRetrieval: () => withPublicKeyRetrieval(url),
    "a pool's ssl.ca": () => poolWith({ ssl: { ca: readFileSync(fileOf('ca.pem')) } }),
    "a pool's allowPublicKeyRetrieval": () => poolWith({ allowPublicKeyRetrieval: true }),
    "a pool's serverPublicKey": () => poolWith({ serverPublicKey: readFileSync(fileOf('public_key.pem')) }),
    'a Unix socket': () => poolWith({ socketPath: join(server.dir, 'socket') }),
    'no password': () => url.replace(`plain:${PASSWORD}`, 'passwordless'),
  }),
)('with %s, a login works with an empty cache, and the doctor does not warn', async ([, open]) => {
  await admin.query('FLUSH PRIVILEGES')
  await using holdfast = createHoldfast(open())
  expect(problemCodes(await holdfast.doctor())).toEqual([])
})
