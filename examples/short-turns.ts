// A spin lock suits many short holds: four services sell tickets from a shared stock, taking a few milliseconds each.
// It needs no Pub/Sub connection, and its waiters retry after at most 20 ms.
import { Redis } from 'ioredis'
import { createHoldfast, exponentialBackoff } from 'holdfast'

const url = process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379'
const INITIAL_TICKET_COUNT = 40
const store = new Redis(url)
await store.set('example:tickets', INITIAL_TICKET_COUNT).finally(() => {
  store.disconnect()
})

async function sellTickets(): Promise<number> {
  const redis = new Redis(url)
  const holdfast = createHoldfast(redis)
  const lock = holdfast.spinLock('lock:tickets', { backoff: exponentialBackoff({ max: 20 }) })
  let soldCount = 0
  try {
    for (let remaining = INITIAL_TICKET_COUNT; remaining > 0;) {
      remaining = await lock.using({ leaseTime: 2_000 }, async () => {
        // The read and the write are separate commands, so without the lock two services could sell the same ticket.
        const inStock = Number(await redis.get('example:tickets'))
        if (inStock === 0) return 0
        await redis.set('example:tickets', inStock - 1)
        soldCount += 1
        return inStock - 1
      })
    }
    return soldCount
  } finally {
    await holdfast.close()
    redis.disconnect()
  }
}

const soldByService = await Promise.all([sellTickets(), sellTickets(), sellTickets(), sellTickets()])
console.log(`sold by each service: ${soldByService.join(', ')}`)
const total = soldByService.reduce((sum, count) => sum + count, 0)
if (total !== INITIAL_TICKET_COUNT)
  throw new Error(`${String(total)} tickets were sold, but the stock was ${String(INITIAL_TICKET_COUNT)}`)
