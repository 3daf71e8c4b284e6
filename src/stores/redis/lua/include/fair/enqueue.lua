-- Wakes all waiters if the queue has been lost, so that they join it again. The queue counts as lost if it is
-- empty although the caller had already joined it (wasQueued is '1').
local function wakeIfQueueLost(wasQueued, head, channel, publish)
  if wasQueued == '1' and not head then
    notify(nil, channel, publish)
  end
end

-- Keeps a waiter's entry from expiring behind Redisson 4.9's waiters, which postpone only their own deadlines. Each
-- of them subtracts its wait from this deadline when it gets the lock.
local function renewEntry(queue, deadlines, owner, waitMs, nowMs)
  for position, queued in ipairs(redis.call('lrange', queue, 0, -1)) do
    if queued == owner then
      local renewedMs = nowMs + position * waitMs
      return renewedMs > tonumber(redis.call('zscore', deadlines, owner)) and redis.call('zadd', deadlines, renewedMs, owner)
    end
  end
end

-- Appends the owner to the queue, or keeps its existing entry. Returns the estimated wait in ms.
local function enqueue(queue, deadlines, owner, options)
  local nowMs, waitMs, ttlMs = options.nowMs, options.waitMs, options.ttlMs
  if not redis.call('zscore', deadlines, owner) then
    local last = redis.call('lindex', queue, -1)
    local estimatedWaitMs = last and math.max(0, (redis.call('zscore', deadlines, last) or nowMs) - nowMs) or ttlMs
    redis.call('zadd', deadlines, estimatedWaitMs + waitMs + nowMs, owner)
    redis.call('rpush', queue, owner)
    return estimatedWaitMs
  end
  local estimatedWaitMs = math.max(0, ttlMs)
  -- If the holder has extended its lease, every waiter will wait longer, so make all entries expire later.
  local lagMs = options.head == owner and deadlineLagMs(deadlines, owner, waitMs, nowMs + estimatedWaitMs) or 0
  if lagMs > 0 then
    shiftDeadlines(deadlines, options.scratch, redis.call('lrange', queue, 0, -1), 1, lagMs)
  elseif options.head ~= owner and options.entryAgeMs > waitMs / 2 then
    renewEntry(queue, deadlines, owner, waitMs, nowMs)
  end
  return estimatedWaitMs
end
