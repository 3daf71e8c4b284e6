-- Acquires or re-enters a read lock. Safe to retry. A held write lock blocks the call, unless its holder is
-- `writer`, the id under which the caller itself holds the write lock.
-- KEYS: lock, tombstone, reservation
-- ARGV: owner:string, writer:string, count:integer, leaseMs:integer, waitedMs:integer
-- RETURNS 1: granted
-- RETURNS 0: busy ttlMs:integer holder:string
-- RETURNS -1: lost
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- RETURNS -5: reserved
-- INCLUDE: bless
-- INCLUDE: reservation
-- INCLUDE: owners
-- INCLUDE: read-write/readers
-- INCLUDE: read-write/write-holds
-- BATCH: 32
local lock, owner = KEYS[1], ARGV[1]
local found = ARGV[3] == '1' and redis.call('exists', lock, KEYS[2], KEYS[3])
if found == 0 then
  return writeFirstReader(lock, owner, ARGV[4])
end
local count, leaseMs = tonumber(ARGV[3]), tonumber(ARGV[4])
local mode, held = unpack(redis.call('hmget', lock, 'mode', owner))
-- With both keys, EXISTS fails if slot migration has separated them, instead of reporting a lost hold.
held = mode and held and redis.call('exists', lock, holdKey(lock, owner, '1')) == 2 and held
local mayBeRefused = not held and not (mode and found == 1) -- otherwise no tombstone or reservation applies
if not held and count > 1 then
  return -1
end
if mayBeRefused and redis.call('exists', KEYS[2]) == 1 then
  return -2
end
if not mode and redis.call('exists', lock) == 1 then
  return -3
end
-- A new reader yields to a longer waiter's reservation. In write mode only the writer can read, and need not yield.
if mayBeRefused and mode ~= 'write' and mustYield(redis.call('hget', KEYS[3], 'waiter'), ARGV[5], 1, not mode) then
  return -5
end
if not mode then
  return writeFirstReader(lock, owner, ARGV[4])
end
local ttlMs = redis.call('pttl', lock)
if not held then
  local busy = mode ~= 'read' and redis.call('hexists', lock, ARGV[2] .. ':write') == 0
  -- A lock in use always has a TTL. A hash without one may be unrelated data, which must not be made to expire.
  local holder = (busy or ttlMs == -1) and firstOwner(lock, true)
  if holder == nil then
    return -3
  elseif busy then
    return {0, ttlMs, (string.gsub(holder, ':write$', ''))}
  end
end
if not held or tonumber(held) < count then
  redis.call('hset', lock, owner, ARGV[3])
end
writeHolds(lock, owner, count, held, ARGV[4])
if ttlMs <= leaseMs then
  redis.call('pexpire', lock, ARGV[4])
end
bless(lock)
return 1
