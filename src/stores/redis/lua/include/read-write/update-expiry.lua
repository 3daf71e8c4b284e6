-- The number of random readers whose leases a release checks first. If one of them has a long lease, the
-- release does not need to scan all readers. Locks with no more readers than this are not sampled.
local SAMPLE_SIZE = 4
-- When a reader releases, the lock's TTL is left unchanged if another reader has a similar lease. A lease is
-- similar if its remaining time is at least this fraction of the releasing reader's. Leases are renewed when
-- two thirds of their time is left, so the ratio is slightly below 2/3 to allow for network latency.
local SIMILAR_LEASE_RATIO = 0.6
-- The longest interval between a waiter's polls, in ms. If the lock expires later than this, waiters need no
-- wake-up.
local POLL_INTERVAL_MS = 5000

-- Picks a few readers at random, and returns whether any of them has at least minMs of its lease left. Always
-- returns false before Redis 6.2, which lacks HRANDFIELD.
local function sampleHasLongHold(lock, minMs)
  local picked = redis.pcall('hrandfield', lock, SAMPLE_SIZE, 'withvalues')
  for i = 1, #picked, 2 do
    if longestHoldMs(lock, picked[i], picked[i + 1]) >= minMs then
      return true
    end
  end
  return false
end

-- Updates the lock's TTL after a reader has been removed. leaverMs is the lease time that this reader had
-- left. The TTL is shortened to the longest lease of the remaining readers, or the lock is deleted if none
-- remains. Returns true if waiters must be woken, because the lock is free or will expire before their next
-- poll.
-- To keep releases cheap, a lock with many readers is scanned only if the removed reader had the longest
-- lease. The scan stops, leaving the TTL unchanged, at the first reader with a similar lease.
local function updateExpiry(lock, leaverMs)
  local readers = redis.call('hlen', lock) - 1
  local ttlMs = redis.call('pttl', lock)
  -- Leave the TTL unchanged if another reader has a longer or similar lease. The comparison allows 2 ms of
  -- error, because on old Redis versions the clock advances while a script runs.
  if readers > SAMPLE_SIZE and (ttlMs > leaverMs + 2 or sampleHasLongHold(lock, leaverMs * SIMILAR_LEASE_RATIO)) then
    return false
  end
  local longestMs, cursor = -2, '0'
  while readers > 0 do
    local page = readers > SAMPLE_SIZE and redis.call('hscan', lock, cursor, 'count', '16')
    local fields = page and page[2] or redis.call('hgetall', lock)
    for i = 1, #fields, 2 do
      longestMs = math.max(longestMs, longestHoldMs(lock, fields[i], fields[i + 1]))
      if readers > SAMPLE_SIZE and longestMs >= leaverMs * SIMILAR_LEASE_RATIO then
        return false
      end
    end
    cursor = page and page[1] or '0'
    if cursor == '0' then
      break
    end
  end
  if longestMs < 1 then
    redis.call('del', lock)
  elseif longestMs < math.huge and (ttlMs < 0 or longestMs < ttlMs) then
    redis.call('pexpire', lock, longestMs)
    return longestMs < POLL_INTERVAL_MS
  end
  return longestMs < 1
end
