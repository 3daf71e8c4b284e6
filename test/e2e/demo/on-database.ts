/** The demo on a database that the user names. */
import { describe, expect, it } from 'vitest'
import type { DatabaseServer } from '../../support/databases/server.js'
import type { Ask } from '../../support/databases/server.suite.js'
import { runDemo } from './run-demo.js'
import { expectCounts, expectTurns, SHORT } from './shown.js'

const TABLES = "SELECT count(*) AS tables FROM information_schema.tables WHERE table_name LIKE 'holdfast%'"

export function describeDemo(start: () => Promise<DatabaseServer>, ask: Ask): void {
  describe('the demo on the user’s database', { timeout: 60_000 }, () => {
    it('shows turns and counts, and removes its tables', async () => {
      await using server = await start()
      const { code, stdout, stderr } = await runDemo([...SHORT, '--increments', '25', '--url', server.url])
      expect(stderr).toBe('')
      expect(code).toBe(0)
      expectTurns(stdout)
      expectCounts(stdout, 100)
      expect(stdout).toMatch(/ on your \w+ \d[^ ]* at \w+:\/\/holdfast:\*\*\*@.*, table holdfast_demo_\w+\n/)
      const [row] = (await ask(server.url, TABLES)) as readonly { readonly tables: unknown }[]
      expect(Number(row?.tables)).toBe(0)
    })
  })
}
