-- Acquires several locks for one owner, either all of them or none. Safe to retry after a lost reply.
-- KEYS: keys...
-- ARGV: owner:string, leaseMs:integer, waitedMs:integer
-- RETURNS 1: granted
-- RETURNS 0: busy index:integer ttlMs:integer holder:string
-- RETURNS -2: dead index:integer
-- RETURNS -3: wrongType index:integer
-- RETURNS -5: reserved index:integer
-- INCLUDE: bless
-- INCLUDE: reservation
-- INCLUDE: owners

-- KEYS lists the locks, then their tombstones, then their reservations.
local owner, leaseMs = ARGV[1], tonumber(ARGV[2])
local size = #KEYS / 3
local held = {}

for i = 1, size do
  local lock = KEYS[i]
  held[i] = redis.pcall('hget', lock, owner)
  if type(held[i]) == 'table' then
    return {-3, i - 1}
  end
  if not held[i] and redis.call('exists', KEYS[size + i]) == 1 then
    return {-2, i - 1}
  end
  if not held[i] and redis.call('exists', lock) == 1 then
    local holder = firstOwner(lock)
    if not holder then
      return {-3, i - 1}
    end
    return {0, i - 1, redis.call('pttl', lock), holder}
  end
  if not held[i] and mustYield(redis.call('hget', KEYS[2 * size + i], 'waiter'), ARGV[3], 0, true) then
    return {-5, i - 1}
  end
end

for i = 1, size do
  if not held[i] then
    redis.call('hset', KEYS[i], owner, 1)
  end
  -- Never shorten a TTL. A new key has none yet (-1), so it always gets one.
  if redis.call('pttl', KEYS[i]) <= leaseMs then
    redis.call('pexpire', KEYS[i], ARGV[2])
  end
  bless(KEYS[i])
end
return 1
