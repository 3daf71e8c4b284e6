-- Returns the first `limit` waiters in a fair lock's queue.
-- KEYS: queue
-- ARGV: limit:integer
-- RETURNS: owners:string...
return redis.call('lrange', KEYS[1], 0, ARGV[1] - 1)
