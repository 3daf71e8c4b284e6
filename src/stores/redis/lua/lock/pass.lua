-- Hands a lock directly to the next owner, with a new lease and without notifying the waiters. Safe to retry.
-- KEYS: lock, tombstone, reservation
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, waitedMs:integer
-- RETURNS 1: granted
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- RETURNS -5: reserved
-- INCLUDE: bless
-- INCLUDE: reservation
-- INCLUDE: owners
-- INCLUDE: has-data
local lock, nextOwner = KEYS[1], ARGV[2]
if redis.call('hexists', lock, nextOwner) == 1 then
  if redis.call('pttl', lock) <= tonumber(ARGV[3]) then
    redis.call('pexpire', lock, ARGV[3])
  end
  bless(lock)
  return 1
end
if redis.call('exists', KEYS[2]) == 1 then
  return -2
end
-- A new lease would replace the TTL of the application's data, so such a lock must be released instead.
if (mustYield(redis.call('hget', KEYS[3], 'waiter'), ARGV[4], 0, true) or hasData(lock)) and redis.call('hexists', lock, ARGV[1]) == 1 then
  return -5
end
-- Run HDEL first: a server that is out of memory accepts HDEL, and then accepts all later writes in the script.
if redis.call('hdel', lock, ARGV[1]) == 0 then
  return redis.call('exists', lock) == 1 and -1 or 0
end
redis.call('hset', lock, nextOwner, 1)
redis.call('pexpire', lock, ARGV[3])
bless(lock)
return 1
