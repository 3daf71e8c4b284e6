-- Returns the kind of lock stored under a key, if any. Reads as little as possible of unrelated data.
-- KEYS: name
-- ARGV:
-- RETURNS 1: lock
-- RETURNS 2: read
-- RETURNS 3: write
-- RETURNS 4: mutex
-- RETURNS 5: number
-- RETURNS 0: other
-- INCLUDE: owners
-- BATCH: 32
local name = KEYS[1]
local kind = redis.call('type', name).ok
if kind == 'hash' and firstOwner(name, true) then
  local mode = redis.call('hget', name, 'mode')
  return mode == 'read' and 2 or mode and 3 or 1
elseif kind == 'string' and redis.call('strlen', name) <= 64 then
  local value = redis.call('get', name)
  return isOwner(value) and 4 or string.find(value, '^%-?%d+$') and 5 or 0
end
return 0
