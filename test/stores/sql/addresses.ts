/** Helpers that open a database URL, using the current code or release c80bc81. */
import { join } from 'node:path'
import { expect } from 'vitest'
import { openSql } from '../../support/databases/open-sql.ts'
import { ensureRelease } from '../../../tools/test/release.mjs'

const TIMEOUT_MS = 20_000

export async function releasedOpenSql(): Promise<typeof openSql> {
  const path = join(ensureRelease('c80bc81'), 'src', 'engine/sql/clients/connect.ts')
  return ((await import(path)) as { openSql: typeof openSql }).openSql
}

/** Runs a query at `url` and returns the first row, with its columns joined by spaces. */
export async function rowAt(url: string, { sql, open = openSql }: RowQuery): Promise<string> {
  const driver = await open(url, TIMEOUT_MS)
  const connection = await driver.connect()
  try {
    return ((await connection.run(sql, [])).rows[0] ?? []).map(String).join(' ')
  } finally {
    await connection.end()
  }
}

interface RowQuery {
  readonly sql: string
  readonly open?: typeof openSql
}

/**
 * Expects the connection to be refused. Refusals are retried until the timeout, so it starts short and grows on a
 * busy machine.
 */
export async function expectRefusal(url: string, reason: RegExp): Promise<void> {
  let outcome = ''
  for (const timeoutMs of [200, 2_000, 10_000]) {
    outcome = await openSql(url, timeoutMs).then(() => 'connected', String)
    if (outcome === 'connected' || reason.test(outcome)) break
  }
  expect(outcome, url).toMatch(reason)
}
