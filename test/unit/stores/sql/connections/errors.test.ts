import { describe, expect, it } from 'vitest'
import type { SqlDriver } from '../../../../../src/stores/sql/connections/driver.ts'
import {
  SqlConflict,
  isUsableAfter,
  isRefusedLogin,
  toConnectRefusal,
  toEngineError,
} from '../../../../../src/stores/sql/connections/errors.ts'

type Dialect = SqlDriver['dialect']

function postgresError(code: string): Error {
  return Object.assign(new Error(code), { code, severity: 'ERROR' })
}

function mysqlError(errno: number): Error {
  return Object.assign(new Error(String(errno)), { errno, code: 'ER_SOMETHING' })
}

function classify(error: unknown, dialect: Dialect, uncommitted = false): string {
  const found = toEngineError({ error, dialect, uncommitted })
  const details = found instanceof SqlConflict ? [found.reason] : [found.kind, found.outcome]
  return [found.name, ...details].join(' ')
}

const postgres: Readonly<Record<string, readonly string[]>> = {
  'SqlConflict write-conflict': ['40001', '40P01', '23505', '42P07', '42710'],
  'SqlConflict no-table': ['42P01'],
  'EngineError unavailable not-applied': ['25006', '57P03', '53300', '55P03', '57014'],
  'EngineError unavailable unknown': [
    '08006',
    '08P01',
    '40003',
    '57P01',
    '57P02',
    '25P04',
    '53100',
    '58030',
    'XX000',
  ],
  'EngineError refused not-applied': ['42501', '28P01', '28000', '3D000', '42601'],
}
const mysql: Readonly<Record<string, readonly number[]>> = {
  'SqlConflict write-conflict': [1213, 1062, 3101, 1020],
  'SqlConflict no-table': [1146],
  'EngineError unavailable not-applied': [1290, 1836, 1040, 1205, 4031, 1047, 1135],
  'EngineError unavailable unknown': [
    1180, 2013, 1053, 1317, 1927, 1021, 1598, 3100, 1105, 1158, 2003, 1080, 3169,
  ],
  'EngineError refused not-applied': [1044, 1045, 1142, 1049, 1064],
}

describe('a database error', () => {
  it.each(Object.entries(postgres))(
    'from PostgreSQL is classified as "%s" for the codes %s',
    (expected, codes) => {
      for (const code of codes) expect(classify(postgresError(code), 'postgres'), code).toBe(expected)
    },
  )

  it.each(Object.entries(mysql))('from MySQL is classified as "%s" for the codes %s', (expected, numbers) => {
    for (const number of numbers) expect(classify(mysqlError(number), 'mysql'), String(number)).toBe(expected)
  })

  it.each([
    ['postgres', postgresError('25006'), postgresError('40001')],
    ['postgres', postgresError('57P01'), postgresError('57014')],
    ['mysql', mysqlError(1290), mysqlError(1062)],
    ['mysql', mysqlError(4031), mysqlError(1205)],
  ] as const)('from %s makes the connection unusable for %s, but not for %s', (dialect, fatal, other) => {
    expect(isUsableAfter(fatal, dialect)).toBe(false)
    expect(isUsableAfter(other, dialect)).toBe(true)
  })
})

it.each([
  ['offline mode', [3032, 6400, 6401]],
  ['a change in a replication group', [3781, 3782, 3783, 3796, 3797, 3798, 3799, 4094]],
])('on MySQL, %s is an outage that needs a new connection', (_, numbers) => {
  for (const error of numbers.map(mysqlError)) {
    expect(classify(error, 'mysql'), error.message).toBe('EngineError unavailable not-applied')
    expect(isUsableAfter(error, 'mysql'), error.message).toBe(false)
  }
})

it("Vitess's error 1105 is final if the program has to repair it", () => {
  const error = Object.assign(mysqlError(1105), { message: 'direct DDL is disabled' })
  expect(classify(error, 'mysql')).toBe('EngineError refused not-applied')
})

it.each([
  ['XX000', 'Tenant or user not found', 'refused'],
  ['XX000', '(ENOTFOUND) tenant/user postgres.app not found', 'refused'],
  ['XX000', 'SSL connection is required', 'refused'],
  ['08P01', 'SASL authentication failed', 'refused'],
  ['XX000', 'Max client connections reached', undefined],
  ['XX000', 'MaxClientsInSessionMode: max clients reached', undefined],
  ['08P01', 'no more connections allowed (max_client_conn)', undefined],
])('at a login, a pooler\'s error %s "%s" has the kind %s', (code, message, kind) => {
  expect(toConnectRefusal(Object.assign(postgresError(code), { message }), 'postgres')?.kind).toBe(kind)
})

it.each([
  ['Tenant or user not found', true],
  ['Your project has exceeded the compute time quota. Upgrade your plan to increase limits.', false],
  ['The endpoint has been disabled. Enable it using Neon API and retry.', false],
])('a pooler\'s refusal "%s" may pass by itself: %s', (message, mayPass) => {
  const refusal = toConnectRefusal(Object.assign(postgresError('XX000'), { message }), 'postgres')
  expect(refusal && isRefusedLogin(refusal, 'postgres')).toBe(mayPass)
})

describe('a network error during a SQL statement', () => {
  const broken = Object.assign(new Error('write EPIPE'), { code: 'EPIPE', errno: -32, syscall: 'write' })

  it.each(['postgres', 'mysql'] as const)(
    "has outcome 'unknown' and makes the connection unusable (%s)",
    (dialect) => {
      expect(classify(broken, dialect)).toBe('EngineError unavailable unknown')
      expect(isUsableAfter(broken, dialect)).toBe(false)
    },
  )

  it("has outcome 'not-applied' inside an uncommitted transaction", () => {
    expect(classify(broken, 'mysql', true)).toBe('EngineError unavailable not-applied')
  })

  it('uses its error code as the message if the message is empty', () => {
    const withoutMessage = Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' })
    expect(toEngineError({ error: withoutMessage, dialect: 'mysql', uncommitted: true }).message).toBe(
      'ECONNREFUSED',
    )
  })
})
