-- Releases a mutex if it holds the owner's token (compare-and-delete) and notifies the waiters. If keepMs > 0, the
-- mutex stays held for that long (the remainder of a minimum hold).
-- KEYS: mutex, tombstone
-- ARGV: owner:string, channel:string, publish:string, keepMs:integer, tombstoneMs:integer
-- RETURNS 1: released
-- RETURNS 2: unannounced
-- RETURNS 0: gone
-- RETURNS -1: taken
-- INCLUDE: tombstone
-- BATCH: 32
local mutex, keepMs = KEYS[1], tonumber(ARGV[4])
-- For the rest of the minimum hold time, a placeholder token replaces the owner's token. A delayed renewal or
-- duplicate release by the owner therefore cannot extend that time.
local suffix = ':0'
local holder = redis.call('get', mutex)
local ours = holder == ARGV[1] or holder == ARGV[1] .. suffix
local released = false
if holder == ARGV[1] and keepMs > 0 then
  -- Run PEXPIRE first: a server that is out of memory accepts it, and then accepts all later writes in the script.
  redis.call('pexpire', mutex, ARGV[4])
  redis.call('set', mutex, ARGV[1] .. suffix, 'px', ARGV[4])
  released = true
elseif ours and keepMs == 0 then
  redis.call('del', mutex)
  released = true
end
writeTombstone(KEYS[2], ARGV[5])
if not ours then
  return holder and -1 or 0
end
if released then
  local published = redis.pcall(ARGV[3], ARGV[2], '0')
  if type(published) == 'table' then
    return 2
  end
end
return 1
