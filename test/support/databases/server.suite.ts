import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { DatabaseServer } from './server.js'

/** Sends one statement over a connection of its own, and gives the rows. */
export type RunQuery = (url: string, statement: string) => Promise<readonly unknown[]>

/** What the tests of a database rely on, over each of its clients. */
export function describeServer(
  name: string,
  start: () => Promise<DatabaseServer>,
  clients: Readonly<Record<string, RunQuery>>,
): void {
  describe(name, () => {
    let server: DatabaseServer
    const [ask = () => Promise.reject(new Error('no client'))] = Object.values(clients)
    const rows = () => ask(server.url, 'SELECT id FROM kept ORDER BY id')

    beforeAll(async () => {
      server = await start()
    })
    afterAll(() => server.stop())

    test.each(Object.entries(clients))('answers %s, which logs in with a password', async (_, query) => {
      expect(await query(server.url, "SELECT 'yes' AS answer")).toEqual([{ answer: 'yes' }])
      await expect(query(server.url.replace(':secret@', ':wrong@'), 'SELECT 1')).rejects.toThrow()
    })

    test('has its data again after a restart and after kill -9', async () => {
      const { pid, url } = server
      await ask(url, 'CREATE TABLE kept (id int PRIMARY KEY)')
      await ask(url, 'INSERT INTO kept VALUES (1)')
      await server.restart()
      expect(server.url).toBe(url)
      expect(server.pid).not.toBe(pid)
      await ask(url, 'INSERT INTO kept VALUES (2)')
      await server.kill()
      await expect(rows()).rejects.toThrow()
      await server.start()
      expect(await rows()).toEqual([{ id: 1 }, { id: 2 }])
    })

    test('answers nobody while it is paused, and everybody after it', async () => {
      server.pause()
      let answered = false
      const answer = ask(server.url, "SELECT 'yes' AS answer").finally(() => (answered = true))
      await new Promise((resolve) => setTimeout(resolve, 200))
      expect(answered).toBe(false)
      server.resume()
      expect(await answer).toEqual([{ answer: 'yes' }])
    })
  })
}
