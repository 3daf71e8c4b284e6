import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { DatabaseServer } from './server.ts'

/** Runs one statement on a new connection and returns the rows. */
export type RunQuery = (url: string, statement: string) => Promise<readonly unknown[]>

/** Declares tests for the server fixture of a database, using each of its clients. */
export function describeServer(
  name: string,
  start: () => Promise<DatabaseServer>,
  clients: Readonly<Record<string, RunQuery>>,
): void {
  describe(name, () => {
    let server: DatabaseServer
    const [runQuery = () => Promise.reject(new Error('no client'))] = Object.values(clients)
    const rows = () => runQuery(server.url, 'SELECT id FROM kept ORDER BY id')

    beforeAll(async () => {
      server = await start()
    })
    afterAll(() => server.stop())

    test.each(Object.entries(clients))(
      'accepts a login from %s only with the right password',
      async (_, query) => {
        expect(await query(server.url, "SELECT 'yes' AS answer")).toEqual([{ answer: 'yes' }])
        await expect(query(server.url.replace(':secret@', ':wrong@'), 'SELECT 1')).rejects.toThrow()
      },
    )

    test('keeps its data across a restart and `kill -9`', async () => {
      const { pid, url } = server
      await runQuery(url, 'CREATE TABLE kept (id int PRIMARY KEY)')
      await runQuery(url, 'INSERT INTO kept VALUES (1)')
      await server.restart()
      expect(server.url).toBe(url)
      expect(server.pid).not.toBe(pid)
      await runQuery(url, 'INSERT INTO kept VALUES (2)')
      await server.kill()
      await expect(rows()).rejects.toThrow()
      await server.start()
      expect(await rows()).toEqual([{ id: 1 }, { id: 2 }])
    })

    test('delays a query while it is paused, and answers after it is resumed', async () => {
      server.pause()
      let answered = false
      const answer = runQuery(server.url, "SELECT 'yes' AS answer").finally(() => (answered = true))
      await new Promise((resolve) => setTimeout(resolve, 200))
      expect(answered).toBe(false)
      server.resume()
      expect(await answer).toEqual([{ answer: 'yes' }])
    })
  })
}
