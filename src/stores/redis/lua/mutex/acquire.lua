-- Acquires a mutex by storing the owner's token, like SET NX PX. Safe to retry after a lost reply.
-- KEYS: mutex, tombstone, reservation, waitlist
-- ARGV: owner:string, leaseMs:integer, waitedMs:integer, waiter:string
-- RETURNS 1: granted
-- RETURNS 0: busy ttlMs:integer holder:string
-- RETURNS -2: dead
-- RETURNS -5: reserved
-- INCLUDE: reservation
-- INCLUDE: waitlist
-- BATCH: 32
local mutex, owner = KEYS[1], ARGV[1]
local found = redis.call('exists', mutex, KEYS[2], KEYS[3], KEYS[4])
if found == 0 or redis.call('exists', mutex, KEYS[2]) == 0 then
  if found > 0 and (mustYield(redis.call('get', KEYS[3]), ARGV[3], 0, true)
    or isBehind(redis.pcall('get', KEYS[4]), ARGV[4])) then
    return -5
  end
  redis.call('set', mutex, owner, 'px', ARGV[2])
  return 1
end
local holder = redis.call('get', mutex)
if holder == owner then
  if redis.call('pttl', mutex) <= tonumber(ARGV[2]) then
    redis.call('pexpire', mutex, ARGV[2])
  end
  return 1
end
if redis.call('exists', KEYS[2]) == 1 then
  return -2
end
return {0, redis.call('pttl', mutex), holder}
