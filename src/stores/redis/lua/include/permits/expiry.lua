-- Takes permits out of the leases, at most 1 000, and counts those that were there as available again; returns what
-- is available then, or false if none was there.
local function reclaim(counter, leases, ids, available)
  local removed = #ids == 0 and 0 or redis.call('zrem', leases, unpack(ids))
  return removed > 0 and returnPermits(counter, available, removed)
end

-- At most so many of the permits that have expired.
local function expiredIds(leases, atMs, limit)
  return redis.call('zrangebyscore', leases, '-inf', atMs, 'limit', 0, limit)
end

-- How long the next permit is still out; -1: none expires.
local function msUntilNextExpiry(leases, atMs)
  local first = redis.call('zrange', leases, 0, 0, 'withscores')
  local score = tonumber(first[2] or NO_EXPIRY_MS)
  return score < NO_EXPIRY_MS and math.max(score - atMs, 0) or -1
end

-- The answer to whoever has what they wanted.
local function grantedReply(leases, available, ttlMs)
  return {1, formatInteger(available), formatInteger(available + redis.call('zcard', leases)), ttlMs}
end

-- The answer to whoever wants more than there are.
local function busyReply(leases, available, atMs)
  return {0, formatInteger(available), formatInteger(available + redis.call('zcard', leases)), msUntilNextExpiry(leases, atMs)}
end

-- The leases live as long as the count, and never shorter than before.
local function alignExpiry(counter, leases)
  local counterMs, leasesMs = redis.call('pttl', counter), redis.call('pttl', leases)
  if counterMs > leasesMs then
    redis.call('pexpire', leases, counterMs)
  elseif counterMs == -1 and leasesMs >= 0 then
    redis.call('persist', leases)
  end
end
