-- Sets the total number of permits, including those that are held.
-- KEYS: counter, leases, request, option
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
redis.call('del', KEYS[4])
if available == newAvailable then
  return 1
end
setAvailable(counter, available, newAvailable)
return publishPermits(ARGV[2], ARGV[1], tonumber(ARGV[3])) and 1 or 2
