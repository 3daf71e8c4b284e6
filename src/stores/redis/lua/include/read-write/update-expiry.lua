-- How long the hash of the readers that remain has to last.
local SAMPLE_SIZE = 4
-- What the watchdog renews every third of its time has two thirds of it left, less what the way takes.
local SIMILAR_LEASE_RATIO = 0.6
-- Waiters look by themselves after so many milliseconds, and learn of a later end in time.
local POLL_INTERVAL_MS = 5000

-- Whether one of a few readers, picked at random, still needs that long. Servers before 6.2 cannot pick.
local function sampleHasLongHold(lock, minMs)
  local picked = redis.pcall('hrandfield', lock, SAMPLE_SIZE, 'withvalues')
  for i = 1, #picked, 2 do
    if longestHoldMs(lock, picked[i], picked[i + 1]) >= minMs then
      return true
    end
  end
  return false
end

-- After a reader is gone whose longest hold had `own` left: lets the hash last as long as the longest hold of
-- those that remain, or frees the lock if none does. True: waiters must be told, since it is free, or will be
-- soon and earlier than they know. The cost must not grow with every reader:
-- with many of them the TTL is looked at only if it was the leaving one's; one that is kept alive like it ends the look.
local function updateExpiry(lock, leaverMs)
  local readers = redis.call('hlen', lock) - 1
  local ttlMs = redis.call('pttl', lock)
  -- On old servers time goes on within a script.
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
