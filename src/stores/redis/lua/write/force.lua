-- Force-releases a write lock by removing only the listed writers. Read holds taken inside the write lock remain.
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
  -- Convert the listed owner to its hash field by appending ':write'. Without that suffix, the field would be
  -- the owner's read hold. Two kinds of entry are complete field names already: the placeholder for a minimum
  -- hold time (':00'), and a writer inside a Redisson transaction.
  local isFullField = string.find(ARGV[i], ':00$') or isWriter(ARGV[i])
  local field = isFullField and ARGV[i] or ARGV[i] .. ':write'
  removed = removed + redis.call('hdel', lock, field)
end
if removed == 0 then
  return 0
end
downgradeOrFree(lock)
return notifyAll(ARGV[2], ARGV[1]) and 1 or 2
