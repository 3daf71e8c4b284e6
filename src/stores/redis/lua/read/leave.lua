-- Releases one nested read hold by lowering the owner's hold count to `count`. The lock's TTL is unchanged.
-- KEYS: lock
-- ARGV: owner:string, count:integer
-- RETURNS 1: kept
-- RETURNS 0: gone
-- RETURNS -1: taken
-- INCLUDE: owners
-- INCLUDE: read-write/readers
local lock, owner = KEYS[1], ARGV[1]
local count = tonumber(ARGV[2])
local held = redis.call('hget', lock, owner)
local firstHoldKey = holdKey(lock, owner, 1)
if not held or (redis.call('exists', firstHoldKey) == 0 and not mayBeOnOtherNode(lock, firstHoldKey)) then
  return redis.call('exists', lock) == 1 and -1 or 0
end
if tonumber(held) > count then
  -- Run DEL first: a server that is out of memory accepts DEL, and then accepts all later writes in the script.
  for i = tonumber(held), count + 1, -1 do
    redis.pcall('del', holdKey(lock, owner, i))
  end
  redis.call('hset', lock, owner, ARGV[2])
end
return 1
