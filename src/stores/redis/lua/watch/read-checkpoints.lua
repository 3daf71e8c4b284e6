-- Returns a watch's checkpoints as alternating fields and values.
-- KEYS: checkpoints
-- ARGV:
-- RETURNS: entries:string...
return redis.call('hgetall', KEYS[1])
