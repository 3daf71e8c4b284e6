-- Hands the lock from an owner that ends to another one, with a new token and for a time of its own, or repeats that.
-- KEYS: lock, tombstone, token, reservation
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, waitedMs:integer
-- RETURNS 1: granted token:string
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- RETURNS -4: badToken
-- RETURNS -5: reserved
-- INCLUDE: reservation
-- INCLUDE: parse-token
-- INCLUDE: last-token
local lock, nextOwner = KEYS[1], ARGV[2]
local alreadyPassed = redis.call('hexists', lock, nextOwner) == 1
if not alreadyPassed and redis.call('exists', KEYS[2]) == 1 then
  return -2
end
if not alreadyPassed and redis.call('hexists', lock, ARGV[1]) == 0 then
  return redis.call('exists', lock) == 1 and -1 or 0
end
if not alreadyPassed and mustYield(redis.call('hget', KEYS[4], 'waiter'), ARGV[4], 0, true) then
  return -5
end
local last = lastToken(KEYS[3])
if not last or last == 9007199254740991 then
  return -4
end
-- First of all writes, so that a full server refuses it before anything else is changed.
local token = redis.call('incr', KEYS[3])
if not alreadyPassed then
  redis.call('hdel', lock, ARGV[1])
  redis.call('hset', lock, nextOwner, 1)
end
-- The key went with its last field, and its time with it.
if redis.call('pttl', lock) < tonumber(ARGV[3]) then
  redis.call('pexpire', lock, ARGV[3])
end
-- As text: some clients round integers near 2^53.
return {1, string.format('%.0f', token)}
