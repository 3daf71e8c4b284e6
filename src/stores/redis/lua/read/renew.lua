-- Raises the TTL of many read holds and of their hashes. Never creates a key, never shortens a TTL, and touches no
-- reader but those named.
-- KEYS: locks...
-- ARGV: ttlMs:integer, owners:string...
-- RETURNS: results:integer...
-- INCLUDE: read-write/readers
local ttlMs = tonumber(ARGV[1])

local function extendTtl(key, try)
  local remainingMs = try('pttl', key)
  if type(remainingMs) == 'number' and remainingMs < ttlMs and remainingMs ~= -2 then
    redis.call('pexpire', key, ARGV[1])
  end
  return remainingMs ~= -2
end

local results = {}
for i, lock in ipairs(KEYS) do
  local owner = ARGV[i + 1]
  local held = redis.pcall('hget', lock, owner)
  -- A hold whose key is gone has run out, whatever keeps the hash alive.
  local firstHoldKey = holdKey(lock, owner, 1)
  if type(held) == 'string' and extendTtl(firstHoldKey, redis.call) then
    for hold = 2, tonumber(held) or 0 do
      -- While the slot moves it may be missing, and then nobody can look for it.
      extendTtl(holdKey(lock, owner, hold), redis.pcall)
    end
    extendTtl(lock, redis.call)
    results[i] = 1
  elseif type(held) == 'string' and mayBeOnOtherNode(lock, firstHoldKey) then
    -- Neither renewed nor lost: the caller has to ask again.
    return redis.error_reply('TRYAGAIN the read hold is not here while its slot moves')
  else
    results[i] = -redis.call('exists', lock)
  end
end
return results
