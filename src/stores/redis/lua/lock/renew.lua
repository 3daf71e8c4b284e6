-- Extends the TTL of each lock that its owner still holds. Never creates a key and never shortens a TTL. Returns one
-- result per lock: 1 if renewed, 0 if the key is gone, -1 if the key exists without this owner.
-- A ttlMs of 0 changes nothing.
-- KEYS: locks...
-- ARGV: ttlMs:integer, owners:string...
-- RETURNS: results:integer...
-- INCLUDE: bless
-- INCLUDE: unbless
local ttlMs = tonumber(ARGV[1])
local results = {}
for i, lock in ipairs(KEYS) do
  local held = redis.pcall('hexists', lock, ARGV[i + 1])
  if held == 1 then
    if ttlMs > 0 and redis.call('pttl', lock) < ttlMs then
      redis.call('pexpire', lock, ARGV[1])
    end
    results[i] = 1
  elseif held == 0 and redis.call('exists', lock) == 0 then
    results[i] = 0
  else
    unblessIfOverwritten(lock)
    results[i] = -1
  end
end
return results
