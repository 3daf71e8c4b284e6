-- Creates, refreshes or removes the reservation of a lock or read/write lock. The reservation is stored in a hash,
-- because the ACL rules for these locks do not allow GET.
-- KEYS: reservation
-- ARGV: id:string, waitedMs:integer, permits:integer, ttlMs:integer, channel:string, publish:string
-- RETURNS 1: ours
-- RETURNS 0: theirs
-- RETURNS 2: ended
-- INCLUDE: reserve
return reserve(redis.call('hget', KEYS[1], 'waiter'), function(reservation)
  redis.call('hset', KEYS[1], 'waiter', reservation)
  redis.call('pexpire', KEYS[1], ARGV[4])
end)
