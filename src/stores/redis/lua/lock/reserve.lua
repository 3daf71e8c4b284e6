-- Makes, refreshes or ends the reservation of a lock or read/write lock. It is a hash, because their ACL rules lack GET.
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
