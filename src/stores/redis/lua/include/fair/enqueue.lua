-- Whoever had a place and finds nobody in the queue knows that it was lost: all who stood there are told, and come back.
local function rally(head, channel, publish)
  if ARGV[9] == '1' and not head then
    tell(nil, channel, publish)
  end
end

-- Puts the caller into the queue, or keeps its place there. Answers when it might come to it.
local function enqueue(queue, deadlines, owner, terms)
  local nowMs, waitMs, ttlMs = terms.nowMs, terms.waitMs, terms.ttlMs
  if not redis.call('zscore', deadlines, owner) then
    local last = redis.call('lindex', queue, -1)
    local untilMs = last and math.max(0, (redis.call('zscore', deadlines, last) or nowMs) - nowMs) or ttlMs
    redis.call('zadd', deadlines, untilMs + waitMs + nowMs, owner)
    redis.call('rpush', queue, owner)
    return untilMs
  end
  local untilMs = math.max(0, ttlMs)
  -- The holder holds on longer than was known: that is true for all who stand behind the head, too.
  local lateMs = terms.head == owner and lateness(deadlines, owner, waitMs, nowMs + untilMs) or 0
  if lateMs > 0 then
    shift(deadlines, terms.spare, redis.call('lrange', queue, 0, -1), 1, lateMs)
  end
  return untilMs
end
