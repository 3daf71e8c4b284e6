-- Takes the lock from the writer that the caller has seen, and from nobody else. Reads inside the write go on.
-- KEYS: lock
-- ARGV: channel:string, publish:string, owners:string...
-- RETURNS 1: freed
-- RETURNS 2: unannounced
-- RETURNS 0: none
-- INCLUDE: read-write/readers
-- INCLUDE: read-write/update-expiry
-- INCLUDE: read-write/writers
-- INCLUDE: read-write/is-writer
local lock = KEYS[1]
if redis.call('hget', lock, 'mode') ~= 'write' then
  return 0
end
local removed = 0
for i = 3, #ARGV do
  -- The rest of a minimum hold, and a write inside a transaction, are fields of their own names; a reader of the
  -- writer's name is not.
  local isFullField = string.find(ARGV[i], ':00$') or isWriter(ARGV[i])
  local field = isFullField and ARGV[i] or ARGV[i] .. ':write'
  removed = removed + redis.call('hdel', lock, field)
end
if removed == 0 then
  return 0
end
downgradeOrFree(lock)
return notifyAll(ARGV[2], ARGV[1]) and 1 or 2
