-- Stores a reader's lease. Each hold (the first acquire and every re-entry) has its own key, whose TTL is the
-- lease. This function writes the keys of the first and the newest hold. If the reader already holds the
-- lock, an existing TTL is never shortened.
local function writeHolds(lock, owner, count, held, lease)
  local leaseMs = tonumber(lease)
  for _, i in ipairs(count > 1 and {1, count} or {1}) do
    -- During slot migration the lease key of a re-entry (i > 1) cannot be created, so pcall ignores the
    -- error. That is safe, because the lease key of the first acquire lives at least as long.
    local try = i == 1 and redis.call or redis.pcall
    -- If the owner is not yet a reader, any existing lease key is stale, so ignore its TTL and overwrite it.
    local remainingMs = held and try('pttl', holdKey(lock, owner, i))
    if type(remainingMs) ~= 'number' or remainingMs < leaseMs then
      try('set', holdKey(lock, owner, i), '1', 'px', lease)
    end
    bless(holdKey(lock, owner, i))
  end
end

-- Creates the lock with one reader, and returns the status `granted`.
local function writeFirstReader(lock, owner, lease)
  redis.call('hset', lock, 'mode', 'read', owner, '1')
  redis.call('set', holdKey(lock, owner, '1'), '1', 'px', lease)
  redis.call('pexpire', lock, lease)
  bless(lock)
  bless(holdKey(lock, owner, '1'))
  return 1
end
