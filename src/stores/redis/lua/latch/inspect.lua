-- Returns the remaining count of a latch.
-- KEYS: latch
-- ARGV:
-- RETURNS 1: counted count:string
-- RETURNS 0: missing
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
local value = redis.call('get', KEYS[1])
if not value then
  return 0
end
if not parseInteger(value) then
  return -3
end
-- Return the count as a string, because some clients round integers near 2^53.
return {1, value}
