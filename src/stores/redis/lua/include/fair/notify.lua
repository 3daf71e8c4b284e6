-- Whether the waiter that has become head of the queue must be woken. That is the case if the lock is free (TTL -2), or
-- if the lock or the waiter's queue entry expires before the waiter's next poll.
local function needsWakeUp(ttlMs, remainingMs, pollMs)
  return ttlMs ~= -1 and ttlMs <= pollMs or remainingMs <= pollMs
end

-- Wakes one waiter, or all waiters if `owner` is nil. Returns false if the server refused to publish.
local function notify(owner, channel, publish)
  local published = redis.pcall(publish, owner and channel .. ':' .. owner or channel, '0')
  return type(published) ~= 'table'
end
