-- Ends a reader: removes its field and its holds, or leaves what remains of its minimum hold. Tells a waiter when the
-- last reader leaves, or those that remain end soon.
-- KEYS: lock, tombstone
-- ARGV: owner:string, channel:string, publish:string, keepMs:integer, entombMs:integer
-- RETURNS 1: released
-- RETURNS 2: unannounced
-- RETURNS 0: gone
-- RETURNS -1: taken
-- INCLUDE: entomb
-- INCLUDE: read-write/readers
-- INCLUDE: read-write/rest-of-reader
-- INCLUDE: read-write/settle
-- BATCH: 32
local lock, leaving = KEYS[1], ARGV[1]
local keepMs = tonumber(ARGV[4])
local rest = leaving .. ':0'
local told, found = false, false
local seen = redis.call('hmget', lock, 'mode', leaving)
local held = seen[2]
if not held and keepMs == 0 then
  leaving = rest
  held = redis.call('hget', lock, rest)
elseif not held then
  found = redis.call('hexists', lock, rest) == 1
end
if held then
  local own = longestHold(lock, leaving, held)
  found = own > 0
  if not found or keepMs == 0 or keepReader(lock, leaving, rest, keepMs) then
    dropReader(lock, leaving, held)
  end
  -- The hash of a writer lasts as long as the writer needs it.
  local ending = seen[1] == 'read' and settle(lock, own)
  told = ending or (found and keepMs > 0)
end
entomb(KEYS[2], ARGV[5])
local published = told and redis.pcall(ARGV[3], ARGV[2], '0')
if not found then
  return redis.call('exists', lock) == 1 and -1 or 0
end
if type(published) == 'table' then
  return 2
end
return 1
