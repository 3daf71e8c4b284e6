-- A fair lock's queue in Redisson's format: a list of owners, and a sorted set with each owner's deadline.

local HALF_A_DAY_MS = 43200000

-- Makes the queue expire at least 12 hours after its last entry, so that dead waiters do not leave it behind for ever.
-- Adding twice that keeps most polls free of writes. Call this last, because rewriting a key removes its TTL.
local function keepQueue(queue, deadlines, nowMs)
  local last = redis.call('zrange', deadlines, -1, -1, 'withscores')[2]
  if not last then
    return
  end
  -- Deadlines add up, and can exceed the largest TTL.
  local neededMs = math.min(math.max(0, last - nowMs), 2 ^ 52) + HALF_A_DAY_MS
  if math.min(redis.call('pttl', queue), redis.call('pttl', deadlines)) < neededMs then
    local ttlMs = string.format('%.0f', neededMs + HALF_A_DAY_MS)
    redis.call('pexpire', queue, ttlMs)
    redis.call('pexpire', deadlines, ttlMs)
  end
end

-- Repairs the queue if its list of owners and its set of deadlines differ in size, e.g. after a manual
-- change. Afterwards each owner has one list entry and one deadline.
local function repairQueue(queue, deadlines)
  if redis.call('llen', queue) == redis.call('zcard', deadlines) then
    return
  end
  local queued = {}
  local owners = redis.call('lrange', queue, 0, -1)
  redis.call('del', queue)
  for _, owner in ipairs(owners) do
    if not queued[owner] and redis.call('zscore', deadlines, owner) then
      queued[owner] = true
      redis.call('rpush', queue, owner)
    end
  end
  for _, owner in ipairs(redis.call('zrange', deadlines, 0, -1)) do
    if not queued[owner] then
      redis.call('zrem', deadlines, owner)
    end
  end
end

-- Returns the ms until an owner's queue entry expires. An entry has expired only if both the client's and the server's
-- clock say so, which keeps a client with a fast clock from dropping other waiters early.
local function msUntilDeadline(deadlines, owner, nowMs)
  local deadline = redis.call('zscore', deadlines, owner) or 0
  if deadline - nowMs > 0 then
    return deadline - nowMs
  end
  local time = redis.pcall('time')
  -- If TIME is refused, use only the client's clock, as Redisson does. Clock skew then affects fairness, but never
  -- mutual exclusion.
  if time.err then
    return deadline - nowMs
  end
  return deadline - math.min(nowMs, time[1] * 1000 + math.floor(time[2] / 1000))
end

-- Removes expired entries from the front of the queue. The caller's own entry is kept, since the caller is
-- evidently alive. Returns three values: the first remaining waiter, the ms until its entry expires (0 if it
-- is the caller or the queue is empty), and whether the first waiter has changed.
local function dropExpiredHeads(queue, deadlines, nowMs, caller)
  local headChanged = false
  while true do
    local head = redis.call('lindex', queue, '0')
    local remainingMs = head and head ~= caller and msUntilDeadline(deadlines, head, nowMs)
    if not remainingMs or remainingMs > 0 then
      return head, remainingMs or 0, headChanged
    end
    redis.call('lpop', queue)
    redis.call('zrem', deadlines, head)
    headChanged = true
  end
end
