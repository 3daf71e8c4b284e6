-- Reads who stands first in the queue of a fair lock.
-- KEYS: queue
-- ARGV: limit:integer
-- RETURNS: owners:string...
return redis.call('lrange', KEYS[1], 0, ARGV[1] - 1)
