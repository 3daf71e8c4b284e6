-- Whoever had a place and finds nobody in the queue knows that it was lost: all who stood there are told, and come back.
local function wakeIfQueueLost(head, channel, publish)
  if ARGV[9] == '1' and not head then
    notify(nil, channel, publish)
  end
end

-- Puts the caller into the queue, or keeps its place there. Answers when it might come to it.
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
  -- The holder holds on longer than was known: that is true for all who stand behind the head, too.
  local lagMs = options.head == owner and deadlineLagMs(deadlines, owner, waitMs, nowMs + estimatedWaitMs) or 0
  if lagMs > 0 then
    shiftDeadlines(deadlines, options.scratch, redis.call('lrange', queue, 0, -1), 1, lagMs)
  end
  return estimatedWaitMs
end
