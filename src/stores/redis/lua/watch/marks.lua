-- Returns a watch's checkpoints as alternating fields and values.
-- KEYS: marks
-- ARGV:
-- RETURNS: marks:string...
return redis.call('hgetall', KEYS[1])
