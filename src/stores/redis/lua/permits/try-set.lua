-- Sets the total number of permits, unless the counter already exists.
-- KEYS: counter, leases, request, option
-- ARGV: channel:string, publish:string, permits:integer, recordTtlMs:integer
-- RETURNS 1: set
-- RETURNS 2: unannounced
-- RETURNS 0: exists
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
local counter, request = KEYS[1], KEYS[3]
local available = readAvailable(counter)
if available == nil then
  return -3
end
-- A duplicate finds the idempotency record and returns the original result.
local record = redis.call('get', request)
if record then
  return record == 'exists' and 0 or 1
end
local heldCount = redis.call('zcard', KEYS[2])
redis.call('set', request, available and 'exists' or 'set', 'px', ARGV[4])
if available then
  return 0
end
redis.call('del', KEYS[4])
redis.call('set', counter, ARGV[3] - heldCount)
return publishPermits(ARGV[2], ARGV[1], tonumber(ARGV[3])) and 1 or 2
