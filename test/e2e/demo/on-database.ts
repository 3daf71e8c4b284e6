/** Runs the demo with `--url` on a SQL database. */
import { describe, expect, it } from 'vitest'
import type { DatabaseServer } from '../../support/databases/server.ts'
import type { RunQuery } from '../../support/databases/server.suite.ts'
import { runDemo } from './run-demo.ts'
import { expectCounts, expectTurns, SHORT } from './assertions.ts'

const TABLES = "SELECT count(*) AS tables FROM information_schema.tables WHERE table_name LIKE 'holdfast%'"

export function describeDemo(start: () => Promise<DatabaseServer>, ask: RunQuery): void {
  describe('the demo on a database given by --url', { timeout: 60_000 }, () => {
    it('runs both demo scenarios and drops its lock table afterwards', async () => {
      await using server = await start()
      const { code, stdout, stderr } = await runDemo([...SHORT, '--increments', '25', '--url', server.url])
      expect(stderr).toBe('')
      expect(code).toBe(0)
      expectTurns(stdout)
      expectCounts(stdout, 100)
      expect(stdout).toMatch(/^Holdfast on \w+:\/\/[^@\s]+, table holdfast_demo_\w+\n/)
      const [row] = (await ask(server.url, TABLES)) as readonly { readonly tables: unknown }[]
      expect(Number(row?.tables)).toBe(0)
    })
  })
}
