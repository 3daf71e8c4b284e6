-- Acquires or re-enters a write lock. Safe to retry after a lost reply.
-- KEYS: lock, tombstone, reservation, waitlist
-- ARGV: owner:string, count:integer, leaseMs:integer, waitedMs:integer, waiter:string
-- RETURNS 1: granted
-- RETURNS 0: busy ttlMs:integer holder:string
-- RETURNS 2: reading ttlMs:integer holder:string readers:integer
-- RETURNS -1: lost
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- RETURNS -5: reserved
-- INCLUDE: bless
-- INCLUDE: reservation
-- INCLUDE: waitlist
-- INCLUDE: owners
-- INCLUDE: read-write/live-reader
-- BATCH: 32
local lock, writer = KEYS[1], ARGV[1] .. ':write'
local count, leaseMs = tonumber(ARGV[2]), tonumber(ARGV[3])

local found = count == 1 and redis.call('exists', lock, KEYS[2], KEYS[3], KEYS[4])
if found == 0 or found and redis.call('exists', lock, KEYS[2]) == 0 then
  if found > 0 and (mustYield(redis.call('hget', KEYS[3], 'waiter'), ARGV[4], 0, true)
    or isBehind(redis.pcall('hget', KEYS[4], 'waiters'), ARGV[5])) then
    return -5
  end
  redis.call('hset', lock, 'mode', 'write', writer, '1')
  redis.call('pexpire', lock, ARGV[3])
  bless(lock)
  return 1
end

-- The caller passes the new hold count instead of an increment, so a duplicate call does not raise the count
-- twice.
local held = redis.call('hget', lock, writer)
if held then
  if redis.call('pttl', lock) <= leaseMs then
    redis.call('pexpire', lock, ARGV[3])
  end
  if tonumber(held) < count then
    redis.call('hset', lock, writer, ARGV[2])
  end
  bless(lock)
  return 1
end
if count > 1 then
  return -1
end
if redis.call('exists', KEYS[2]) == 1 then
  return -2
end

-- A hash without a 'mode' field is another kind of lock, or unrelated data.
local mode = redis.call('hget', lock, 'mode')
local holder = mode and firstOwner(lock, true)
if not holder then
  return -3
end
if mode == 'read' then
  return {2, redis.call('pttl', lock), liveReader(lock) or holder, redis.call('hlen', lock) - 1}
end
return {0, redis.call('pttl', lock), (string.gsub(holder, ':write$', ''))}
