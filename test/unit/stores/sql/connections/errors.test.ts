import { describe, expect, it } from 'vitest'
import type { SqlDriver } from '../../../../../src/stores/sql/connections/driver.js'
import {
  SqlConflict,
  isUsableAfter,
  toEngineError,
} from '../../../../../src/stores/sql/connections/errors.js'

type Dialect = SqlDriver['dialect']

function inPostgres(code: string): Error {
  return Object.assign(new Error(code), { code, severity: 'ERROR' })
}

function inMysql(errno: number): Error {
  return Object.assign(new Error(String(errno)), { errno, code: 'ER_SOMETHING' })
}

function judged(error: unknown, dialect: Dialect, harmless = false): string {
  const found = toEngineError({ error, dialect, uncommitted: harmless })
  const words = found instanceof SqlConflict ? [found.reason] : [found.kind, found.outcome]
  return [found.name, ...words].join(' ')
}

const postgres: Readonly<Record<string, readonly string[]>> = {
  'SqlConflict quicker': ['40001', '40P01', '23505', '42P07', '42710'],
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
  'SqlConflict quicker': [1213, 1062, 3101, 1020],
  'SqlConflict no-table': [1146],
  'EngineError unavailable not-applied': [1290, 1836, 1040, 1205, 4031, 1047],
  'EngineError unavailable unknown': [1180, 2013, 1053, 1317, 1927, 1021, 1598, 3100],
  'EngineError refused not-applied': [1044, 1045, 1142, 1049, 1064],
}

describe('an error of the database', () => {
  it.each(Object.entries(postgres))('of PostgreSQL is %s: %s', (meaning, codes) => {
    for (const code of codes) expect(judged(inPostgres(code), 'postgres'), code).toBe(meaning)
  })

  it.each(Object.entries(mysql))('of MySQL is %s: %s', (meaning, numbers) => {
    for (const number of numbers) expect(judged(inMysql(number), 'mysql'), String(number)).toBe(meaning)
  })

  it.each([
    ['postgres', inPostgres('25006'), inPostgres('40001')],
    ['postgres', inPostgres('57P01'), inPostgres('57014')],
    ['mysql', inMysql(1290), inMysql(1062)],
    ['mysql', inMysql(4031), inMysql(1205)],
  ] as const)(
    'of %s ends the connection where it will not get better: %s, not %s',
    (dialect, ending, other) => {
      expect(isUsableAfter(ending, dialect)).toBe(false)
      expect(isUsableAfter(other, dialect)).toBe(true)
    },
  )
})

describe('an error that is not the database’s', () => {
  const broken = Object.assign(new Error('write EPIPE'), { code: 'EPIPE', errno: -32, syscall: 'write' })

  it.each(['postgres', 'mysql'] as const)('says nothing of what became of a statement: %s', (dialect) => {
    expect(judged(broken, dialect)).toBe('EngineError unavailable unknown')
    expect(isUsableAfter(broken, dialect)).toBe(false)
  })

  it('did no harm where nothing had been committed', () => {
    expect(judged(broken, 'mysql', true)).toBe('EngineError unavailable not-applied')
  })

  it('has a message, also where only a code tells what happened', () => {
    const nameless = Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' })
    expect(toEngineError({ error: nameless, dialect: 'mysql', uncommitted: true }).message).toBe(
      'ECONNREFUSED',
    )
  })
})
