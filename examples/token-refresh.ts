// Many requests find that an OAuth access token has expired. The refresh token is valid only once, so exactly one of
// them may use it. `singleFlight` picks that request, in any process, and gives the new token to the others.
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis)
const account = `oauth:${randomUUID()}`

/** Stands in for the provider's token endpoint. */
const usedRefreshTokens = new Set<string | null>()
async function requestTokens(refreshToken: string | null): Promise<{ access: string; refresh: string }> {
  if (usedRefreshTokens.has(refreshToken)) throw new Error('invalid_grant: the refresh token was reused')
  usedRefreshTokens.add(refreshToken)
  await sleep(50)
  return { access: randomUUID(), refresh: randomUUID() }
}

async function loadIfFresh(): Promise<string | undefined> {
  // Redis returns null for a missing key, and `singleFlight` would accept null as a value.
  return (await redis.get(`${account}:access`)) ?? undefined
}

async function refreshAndSave(): Promise<string> {
  // Read the refresh token under the lock, and save its successor before returning.
  const tokens = await requestTokens(await redis.get(`${account}:refresh`))
  await redis
    .multi()
    .set(`${account}:refresh`, tokens.refresh)
    .setex(`${account}:access`, 3_000, tokens.access)
    .exec()
  return tokens.access
}

function getAccessToken(): Promise<string> {
  return holdfast.singleFlight(`lock:${account}`, { check: loadIfFresh, waitTime: 10_000 }, refreshAndSave)
}

try {
  await redis.set(`${account}:refresh`, randomUUID())
  const tokens = await Promise.all(Array.from({ length: 20 }, getAccessToken))
  console.log(`${String(tokens.length)} requests, ${String(usedRefreshTokens.size)} refresh`)
  if (usedRefreshTokens.size !== 1) throw new Error('The token was refreshed more than once')
} finally {
  await redis.del(`${account}:access`, `${account}:refresh`)
  await holdfast.close()
  redis.disconnect()
}
