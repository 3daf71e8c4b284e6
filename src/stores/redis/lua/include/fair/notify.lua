-- Whether a new head must be told: the lock is free (a TTL of -2), or something is due before its own next look.
local function needsWakeUp(ttlMs, remainingMs, pollMs)
  return ttlMs ~= -1 and ttlMs <= pollMs or remainingMs <= pollMs
end

-- Tells a waiter, or without an owner all of them. true: the server refuses to publish.
local function notify(owner, channel, publish)
  local published = redis.pcall(publish, owner and channel .. ':' .. owner or channel, '0')
  return type(published) ~= 'table'
end
