-- Releases one nested hold by lowering the owner's hold count to `count`. The TTL is unchanged.
-- KEYS: lock
-- ARGV: owner:string, count:integer
-- RETURNS 1: kept
-- RETURNS 0: gone
-- RETURNS -1: taken
local lock, owner = KEYS[1], ARGV[1]
local held = redis.call('hget', lock, owner)
if not held then
  return redis.call('exists', lock) == 1 and -1 or 0
end
if tonumber(held) > tonumber(ARGV[2]) then
  -- The HDEL changes nothing, but lets the script run on a server that is out of memory: once one write is accepted,
  -- all later writes in the script are accepted too.
  redis.call('hdel', lock, '')
  redis.call('hset', lock, owner, ARGV[2])
end
return 1
