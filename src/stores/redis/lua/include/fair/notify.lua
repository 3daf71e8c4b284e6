-- Whether a new head must be woken: the lock is free (TTL -2), or the lock or the head's queue entry expires before the
-- head's next poll.
local function needsWakeUp(ttlMs, remainingMs, pollMs)
  return ttlMs ~= -1 and ttlMs <= pollMs or remainingMs <= pollMs
end

-- Wakes one waiter, or all waiters if `owner` is nil. Returns false if the server refused to publish.
local function notify(owner, channel, publish)
  local published = redis.pcall(publish, owner and channel .. ':' .. owner or channel, '0')
  return type(published) ~= 'table'
end
