// Transfers money while holding both accounts' locks as one multi-lock. Transfers that share an account run one at a
// time, and the others run concurrently. They cannot deadlock, although they list the accounts in different orders.
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis)

const balanceKey = (account: string): string => `example:balance:${account}`
const accountLock = (account: string) => holdfast.lock(`lock:account:${account}`)

async function transfer(from: string, to: string, amount: number): Promise<boolean> {
  return holdfast
    .multiLock([accountLock(from), accountLock(to)])
    .using({ waitTime: 10_000 }, async (lease) => {
      const [fromBalance = 0, toBalance = 0] = (await redis.mget(balanceKey(from), balanceKey(to))).map(
        Number,
      )
      if (fromBalance < amount) return false
      // Without the locks, this pause between the read and the write would let transfers overwrite each other.
      await new Promise((resolve) => setTimeout(resolve, 5))
      lease.assertHeld()
      await redis.mset(balanceKey(from), fromBalance - amount, balanceKey(to), toBalance + amount)
      return true
    })
}

try {
  const accounts = ['anna', 'bert', 'cleo']
  await redis.mset(accounts.flatMap((account) => [balanceKey(account), '100']))

  const transfers = Array.from({ length: 30 }, (_, i) =>
    transfer(accounts[i % 3] ?? '', accounts[(i + 1 + (i % 2)) % 3] ?? '', 1 + (i % 7)),
  )
  const transferCount = (await Promise.all(transfers)).filter(Boolean).length
  const balances = (await redis.mget(accounts.map(balanceKey))).map(Number)
  const total = balances.reduce((sum, amount) => sum + amount, 0)
  console.log(`${String(transferCount)} transfers; the balances add up to ${String(total)}`)
  if (total !== 300) throw new Error('The total balance has changed')
} finally {
  await holdfast.close()
  redis.disconnect()
}
