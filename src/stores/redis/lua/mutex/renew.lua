-- Extends the TTL of each mutex that still holds its owner's token. Never creates a key and never shortens a TTL.
-- Returns one result per mutex: 1 if renewed, 0 if the key is gone, -1 if the key holds something else.
-- A ttlMs of 0 changes nothing.
-- KEYS: mutexes...
-- ARGV: ttlMs:integer, owners:string...
-- RETURNS: results:integer...
-- INCLUDE: bless
-- INCLUDE: unbless
local ttlMs = tonumber(ARGV[1])
local results = {}
for i, mutex in ipairs(KEYS) do
  local holder = redis.pcall('get', mutex)
  if holder == ARGV[i + 1] then
    if ttlMs > 0 and redis.call('pttl', mutex) < ttlMs then
      redis.call('pexpire', mutex, ARGV[1])
    end
    results[i] = 1
  else
    unblessIfOverwritten(mutex)
    results[i] = holder and -1 or 0
  end
end
return results
