// The data of the service benchmark: a balance for each user, on the server that also has the locks.
import { Redis } from 'ioredis'
import pg from 'pg'

/**
 * @typedef {object} Accounts
 * @property {(user: string) => Promise<number>} read
 * @property {(user: string, balance: number) => Promise<unknown>} write
 * @property {() => Promise<number[]>} takeAll Deletes all balances, and resolves with them.
 * @property {Redis} [redis] The application's client, on Redis.
 */

/**
 * @param {string} url
 * @returns {Accounts}
 */
function openOnRedis(url) {
  const redis = new Redis(url)
  return {
    redis,
    read: async (user) => Number(await redis.hget('balances', user)),
    write: (user, balance) => redis.hset('balances', user, balance),
    async takeAll() {
      const balances = await redis.hvals('balances')
      await redis.del('balances')
      return balances.map(Number)
    },
  }
}

/**
 * @param {string} url
 * @returns {Promise<Accounts>}
 */
async function openOnPostgres(url) {
  const pool = new pg.Pool({ connectionString: url })
  /** @type {(text: string, ...values: unknown[]) => Promise<number[]>} */
  const query = async (text, ...values) => (await pool.query(text, values)).rows.map((row) => row.balance)
  await query('CREATE TABLE IF NOT EXISTS balances (id text PRIMARY KEY, balance integer)')
  return {
    read: async (user) => (await query('SELECT balance FROM balances WHERE id = $1', user))[0] ?? 0,
    write: (user, balance) =>
      query(
        'INSERT INTO balances VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET balance = $2',
        user,
        balance,
      ),
    takeAll: () => query('DELETE FROM balances RETURNING balance'),
  }
}

/**
 * @param {string} url
 * @returns {Promise<Accounts>}
 */
export async function openAccounts(url) {
  return url.startsWith('redis:') ? openOnRedis(url) : openOnPostgres(url)
}
