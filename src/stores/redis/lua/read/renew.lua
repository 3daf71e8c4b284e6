-- Raises the TTL of many read holds and of their hashes. Never creates a key, never shortens a TTL, and touches no
-- reader but those named.
-- KEYS: locks...
-- ARGV: ttlMs:integer, owners:string...
-- RETURNS: results:integer...
-- INCLUDE: read-write/readers
local ttlMs = tonumber(ARGV[1])

local function raise(key, try)
  local left = try('pttl', key)
  if type(left) == 'number' and left < ttlMs and left ~= -2 then
    redis.call('pexpire', key, ARGV[1])
  end
  return left ~= -2
end

local results = {}
for i, lock in ipairs(KEYS) do
  local owner = ARGV[i + 1]
  local held = redis.pcall('hget', lock, owner)
  -- A hold whose key is gone has run out, whatever keeps the hash alive.
  local first = holdKey(lock, owner, 1)
  if type(held) == 'string' and raise(first, redis.call) then
    for hold = 2, tonumber(held) or 0 do
      -- While the slot moves it may be missing, and then nobody can look for it.
      raise(holdKey(lock, owner, hold), redis.pcall)
    end
    raise(lock, redis.call)
    results[i] = 1
  elseif type(held) == 'string' and isElsewhere(lock, first) then
    -- Neither renewed nor lost: the caller has to ask again.
    return redis.error_reply('TRYAGAIN the read hold is not here while its slot moves')
  else
    results[i] = -redis.call('exists', lock)
  end
end
return results
