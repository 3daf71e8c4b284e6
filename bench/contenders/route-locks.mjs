// Each library as a route would use it, with its defaults. Nothing is instrumented, and a process loads only its own.

/** @typedef {(name: string, work: (signal?: AbortSignal) => Promise<void>) => Promise<boolean>} RunLocked Resolves with whether the work ran. */

/**
 * The keys are the contenders' values of `file`.
 * @type {Record<string, (store: { url: string, redis?: import('ioredis').Redis }) => Promise<RunLocked>>}
 */
export const ROUTE_LOCKS = {
  none: async () => (_, work) => work().then(() => true),

  async holdfast({ url }) {
    const { createHoldfast } = await import('../holdfast.mjs')
    const holdfast = createHoldfast(url)
    return async (name, work) => {
      const { acquired } = await holdfast
        .lock(name)
        .tryUsing({ waitTime: 5_000 }, ({ signal }) => work(signal))
      return acquired
    }
  },

  async 'redis-semaphore'({ redis }) {
    const { Mutex } = await import('redis-semaphore')
    return async (name, work) => {
      const mutex = new Mutex(redis, name)
      if (!(await mutex.tryAcquire())) return false
      await work().finally(() => mutex.release())
      return true
    }
  },

  async redlock5({ redis }) {
    const { default: Redlock } = await import('redlock')
    const redlock = new Redlock([redis])
    return (name, work) => redlock.using([name], 30_000, work).then(() => true)
  },

  async verrou({ url }) {
    const { Verrou } = await import('@verrou/core')
    const { knexStore } = await import('@verrou/core/drivers/knex')
    const { default: knex } = await import('knex')
    const driver = knexStore({ connection: knex({ client: 'pg', connection: url }) })
    const verrou = new Verrou({ default: 'database', stores: { database: { driver } } })
    return async (name, work) => (await verrou.createLock(name).run(work))[0]
  },
}
