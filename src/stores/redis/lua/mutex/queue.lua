-- Joins or leaves the queue of a mutex. The queue is stored in a string, because its ACL rules do not allow HGET.
-- KEYS: queue
-- ARGV: waiter:string, action:string, waitedMs:integer, ttlMs:integer, channel:string, publish:string
-- RETURNS 1: joined ahead:integer first:string
-- RETURNS 0: left
-- INCLUDE: update-queue
return updateQueue(redis.pcall('get', KEYS[1]), function(queue)
  redis.call('set', KEYS[1], queue, 'px', ARGV[4])
end)
