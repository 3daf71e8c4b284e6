-- Returns a watch's checkpoints, which record the changes that it has handled, as alternating fields and
-- values.
-- KEYS: checkpoints
-- ARGV:
-- RETURNS: entries:string...
return redis.call('hgetall', KEYS[1])
