-- Hands the lock from an owner that ends to another one, for a time of its own, or repeats that. Nobody is told.
-- KEYS: lock, tombstone, reservation
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, waitedMs:integer
-- RETURNS 1: granted
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- RETURNS -5: reserved
-- INCLUDE: reservation
local lock, nextOwner = KEYS[1], ARGV[2]
if redis.call('hexists', lock, nextOwner) == 1 then
  if redis.call('pttl', lock) < tonumber(ARGV[3]) then
    redis.call('pexpire', lock, ARGV[3])
  end
  return 1
end
if redis.call('exists', KEYS[2]) == 1 then
  return -2
end
if mustYield(redis.call('hget', KEYS[3], 'waiter'), ARGV[4], 0, true) and redis.call('hexists', lock, ARGV[1]) == 1 then
  return -5
end
-- A full server allows HDEL, and after a first write the script may go on to HSET.
if redis.call('hdel', lock, ARGV[1]) == 0 then
  return redis.call('exists', lock) == 1 and -1 or 0
end
redis.call('hset', lock, nextOwner, 1)
redis.call('pexpire', lock, ARGV[3])
return 1
