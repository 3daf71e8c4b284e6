-- Force-releases a write lock by removing only the listed writers. Read holds taken inside the write lock remain.
-- KEYS: lock
-- ARGV: channel:string, publish:string, owners:string...
-- RETURNS 1: freed
-- RETURNS 2: unannounced
-- RETURNS 0: none
-- INCLUDE: owners
-- INCLUDE: read-write/readers
-- INCLUDE: read-write/sample-has-data
-- INCLUDE: read-write/update-expiry
-- INCLUDE: read-write/writers
-- INCLUDE: read-write/is-writer
local lock = KEYS[1]
if redis.call('hget', lock, 'mode') ~= 'write' then
  return 0
end
local removed = 0
for i = 3, #ARGV do
  -- A writer's hash field is its owner id plus ':write'. The id alone would name the owner's read lock. Two
  -- kinds of argument need no suffix: the ':00' placeholder that keeps a released lock taken for its minimum
  -- hold time, and the field of a Redisson writer in a transaction, which already contains ':write'.
  local isFullField = string.find(ARGV[i], ':00$') or isWriter(ARGV[i])
  local field = isFullField and ARGV[i] or ARGV[i] .. ':write'
  removed = removed + redis.call('hdel', lock, field)
end
if removed == 0 then
  return 0
end
downgradeOrFree(lock)
return notifyAll(ARGV[2], ARGV[1]) and 1 or 2
