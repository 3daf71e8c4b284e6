-- Releases those of the given permits that are still held, and notifies the waiters.
-- KEYS: counter, leases, tombstone
-- ARGV: channel:string, publish:string, tombstoneMs:integer, ids:string...
-- RETURNS 1: released
-- RETURNS 2: unannounced
-- RETURNS 0: gone
-- RETURNS -3: wrongType
-- INCLUDE: permits/values
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
-- INCLUDE: permits/ids
-- BATCH: 32
local counter, leases = KEYS[1], KEYS[2]
local available = readAvailable(counter)
if available == nil then
  return -3
end
local ids = idsFromArgs(ARGV, 4)
-- Run ZREM first: a server that is out of memory accepts ZREM, and then accepts all later writes in the script.
local removed = redis.call('zrem', leases, unpack(ids))
if ARGV[3] ~= '0' then
  redis.call('set', KEYS[3], '1', 'px', ARGV[3])
end
if removed > 0 and available then
  available = returnPermits(counter, available, removed)
end
-- As in Redisson, a release of one permit publishes the number of available permits. A release of several permits
-- publishes how many were released.
local published = removed == 0 or publishPermits(ARGV[2], ARGV[1], #ids == 1 and available or removed)
if removed < #ids then
  return 0
end
return published and 1 or 2
