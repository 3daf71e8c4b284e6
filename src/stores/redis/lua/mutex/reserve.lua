-- Creates, refreshes or removes the reservation of a mutex or semaphore. The reservation is stored in a string, because
-- the ACL rules for these objects do not allow HGET.
-- KEYS: reservation
-- ARGV: id:string, waitedMs:integer, permits:integer, ttlMs:integer, channel:string, publish:string
-- RETURNS 1: ours
-- RETURNS 0: theirs
-- RETURNS 2: ended
-- INCLUDE: reserve
return reserve(redis.call('get', KEYS[1]), function(reservation)
  redis.call('set', KEYS[1], reservation, 'px', ARGV[4])
end)
