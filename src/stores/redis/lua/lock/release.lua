-- Releases all of an owner's holds on a lock and notifies the waiters. If keepMs > 0, the lock stays held for that long
-- (the remainder of a minimum hold).
-- KEYS: lock, tombstone
-- ARGV: owner:string, channel:string, publish:string, keepMs:integer, tombstoneMs:integer
-- RETURNS 1: released
-- RETURNS 2: unannounced
-- RETURNS 3: foundData status:integer
-- RETURNS 0: gone
-- RETURNS -1: taken
-- INCLUDE: release-owner
-- INCLUDE: owners
-- INCLUDE: has-data
-- INCLUDE: tombstone
-- BATCH: 32
local lock = KEYS[1]
local found, released = releaseOwner(lock, ARGV[1], tonumber(ARGV[4]))
writeTombstone(KEYS[2], ARGV[5])
if found == 0 then
  return redis.call('exists', lock) == 1 and -1 or 0
end
local published
if released == 1 then
  published = redis.pcall(ARGV[3], ARGV[2], '0')
end
local status = type(published) == 'table' and 2 or 1
return hasData(lock) and {3, status} or status
