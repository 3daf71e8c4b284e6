import { NAMES } from './history.ts'
import { RedisHarness } from './redis-harness.ts'
import { termsOf } from './waitlist-history.ts'

export async function openWaitlistHarness(): Promise<RedisHarness> {
  const harness = await RedisHarness.open()
  // These scripts are put together on first use. A command that gets NOSCRIPT would be resent after later steps.
  const attempt = { name: NAMES[0], owner: 'a', count: 1, leaseMs: 1, waiter: 'a' }
  for (const op of ['lock.acquire', 'fenced.acquire', 'mutex.acquire', 'write.acquire'] as const) {
    const joins = termsOf(op === 'mutex.acquire' ? 'mutex' : 'lock')
    await (await harness.send([{ op, ...attempt, joins }]))().catch(() => undefined)
  }
  return harness
}
