-- Returns the remaining count of a latch, its TTL and the id of its round, which is empty if none is stored.
-- KEYS: latch, round
-- ARGV:
-- RETURNS 1: counted count:string ttlMs:integer round:string
-- RETURNS 0: missing round:string
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
local value = redis.call('get', KEYS[1])
local roundId = redis.call('hget', KEYS[2], 'id') or ''
if not value then
  return {0, roundId}
end
if not parseInteger(value) then
  return -3
end
-- A user whose ACL lacks PTTL can still wait.
local ttlMs = redis.pcall('pttl', KEYS[1])
-- Return the count as a string, because some clients round integers near 2^53.
return {1, value, type(ttlMs) == 'number' and ttlMs or -1, roundId}
