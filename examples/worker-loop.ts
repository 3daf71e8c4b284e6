// Several workers take jobs from one list. A lock per customer keeps that customer's jobs from overlapping, while
// other customers' jobs run concurrently.
import { setTimeout as sleep } from 'node:timers/promises'
import { createClient } from 'redis'
import { createHoldfast } from 'holdfast'

const client = createClient({ url: process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379' })
client.on('error', (error) => {
  console.error(`Redis: ${String(error)}`)
})
// Do not await `connect`, which retries forever if the server is down. If the server stays down, the lock
// calls below reject with an error.
client.connect().catch(() => undefined)
const holdfast = createHoldfast(client)

const jobs = Array.from({ length: 12 }, (_, i) => ({ id: i + 1, customer: `customer-${String(i % 3)}` }))
const busyCustomers = new Set<string>()
let finishedCount = 0

async function runWorker(): Promise<void> {
  for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) {
    const { customer } = job
    await holdfast.lock(`lock:jobs:${customer}`).using(async () => {
      if (busyCustomers.has(customer)) throw new Error(`Two jobs of ${customer} at once`)
      busyCustomers.add(customer)
      await sleep(20)
      busyCustomers.delete(customer)
      finishedCount += 1
    })
  }
}

try {
  await Promise.all([runWorker(), runWorker(), runWorker(), runWorker()])
  console.log(`${String(finishedCount)} jobs done, never two of one customer at once`)
  if (finishedCount !== 12) throw new Error('Not every job was done')
} finally {
  await holdfast.close()
  client.destroy()
}
