-- Joins or leaves the queue of a lock. The queue is stored in a hash, because the ACL rules for locks do not allow GET.
-- KEYS: queue
-- ARGV: waiter:string, action:string, waitedMs:integer, ttlMs:integer, channel:string, publish:string
-- RETURNS 1: joined ahead:integer first:string
-- RETURNS 0: left
-- INCLUDE: update-queue
return updateQueue(redis.pcall('hget', KEYS[1], 'waiters'), function(queue)
  redis.call('hset', KEYS[1], 'waiters', queue)
  redis.call('pexpire', KEYS[1], ARGV[4])
end)
