-- Extends the TTL of each listed reader's hold keys and of its lock. Never creates a key and never shortens a TTL.
-- Returns one result per reader: 1 if renewed, 0 if the lock is gone, -1 if the lock exists without this reader.
-- A ttlMs of 0 changes nothing.
-- KEYS: locks...
-- ARGV: ttlMs:integer, owners:string...
-- RETURNS: results:integer...
-- INCLUDE: bless
-- INCLUDE: unbless
-- INCLUDE: owners
-- INCLUDE: read-write/readers
local ttlMs = tonumber(ARGV[1])

local function extendTtl(key, try)
  local remainingMs = try('pttl', key)
  if ttlMs > 0 and type(remainingMs) == 'number' and remainingMs < ttlMs and remainingMs ~= -2 then
    redis.call('pexpire', key, ARGV[1])
  end
  return remainingMs ~= -2
end

local results = {}
for i, lock in ipairs(KEYS) do
  local owner = ARGV[i + 1]
  unblessIfOverwritten(lock)
  local held = redis.pcall('hget', lock, owner)
  -- A reader's lease is the TTL of a separate key. If that key is missing, the reader has lost the lock.
  local firstHoldKey = holdKey(lock, owner, 1)
  if type(held) == 'string' and extendTtl(firstHoldKey, redis.call) then
    for hold = 2, tonumber(held) or 0 do
      -- Use pcall, because during slot migration the server may refuse the lease key of a re-entry.
      extendTtl(holdKey(lock, owner, hold), redis.pcall)
    end
    extendTtl(lock, redis.call)
    results[i] = 1
  elseif type(held) == 'string' and mayBeOnOtherNode(lock, firstHoldKey) then
    -- The hold is neither renewed nor known to be lost, so the caller must retry.
    return redis.error_reply('TRYAGAIN the read hold key is unavailable while its slot is migrating')
  else
    results[i] = -redis.call('exists', lock)
  end
end
return results
