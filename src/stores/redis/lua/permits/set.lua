-- Sets the total number of permits, including those that are held.
-- KEYS: counter, leases, request
-- ARGV: channel:string, publish:string, permits:integer, recordTtlMs:integer
-- RETURNS 1: set
-- RETURNS 2: unannounced
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
local counter, request = KEYS[1], KEYS[3]
local available = readAvailable(counter)
if available == nil then
  return -3
end
-- A delayed duplicate must not overwrite a later change.
if redis.call('exists', request) == 1 then
  return 1
end
local newAvailable = ARGV[3] - redis.call('zcard', KEYS[2])
redis.call('set', request, 'set', 'px', ARGV[4])
if available == newAvailable then
  return 1
end
-- Update the counter in two steps: subtract its old value, then add the new one. The difference between the
-- two may be too large for a Lua number to represent exactly. Unlike SET, both commands keep the TTL.
if available then
  redis.call('decrby', counter, available)
end
redis.call('incrby', counter, newAvailable)
return publishPermits(ARGV[2], ARGV[1], tonumber(ARGV[3])) and 1 or 2
