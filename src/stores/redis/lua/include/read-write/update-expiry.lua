-- If a lock has more readers than this, only a random sample of this size is checked first.
local SAMPLE_SIZE = 4
-- Another reader's lease counts as similar to the departing reader's if it is at least this fraction as long. The
-- watchdog renews a lease when two thirds of it are left, and 0.6 allows for network latency.
local SIMILAR_LEASE_RATIO = 0.6
-- The longest interval between a waiter's polls, in ms. If the lock expires later than this, waiters need no
-- wake-up.
local POLL_INTERVAL_MS = 5000

-- Whether any of a few random readers has a hold of at least minMs left. Always false before Redis 6.2, which lacks
-- HRANDFIELD.
local function sampleHasLongHold(lock, minMs)
  local picked = redis.pcall('hrandfield', lock, SAMPLE_SIZE, 'withvalues')
  for i = 1, #picked, 2 do
    if longestHoldMs(lock, picked[i], picked[i + 1]) >= minMs then
      return true
    end
  end
  return false
end

-- Called after a reader with leaverMs of lease left has been removed. Shortens the lock's TTL to the longest
-- remaining hold, or deletes the lock if no hold remains. Returns true if waiters must be woken, because the
-- lock is free or will expire before their next poll. To keep releases cheap, the other readers are scanned
-- only if the removed reader had the longest lease. The scan stops at the first reader with a similar lease.
local function updateExpiry(lock, leaverMs)
  local readers = redis.call('hlen', lock) - 1
  local ttlMs = redis.call('pttl', lock)
  -- The 2 ms of tolerance are for old servers, whose clock advances while a script runs.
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
