-- Returns a read/write lock's TTL and its readers, as alternating owners and hold counts. A reader whose hold has
-- expired has a count of 0.
-- KEYS: lock
-- ARGV:
-- RETURNS 1: held ttlMs:integer holders:string...
-- RETURNS 0: free
-- RETURNS -3: wrongType
-- INCLUDE: owners
-- INCLUDE: read-write/is-writer
-- INCLUDE: read-write/readers
local lock = KEYS[1]
if redis.call('exists', lock) == 0 then
  return 0
end
local mode = redis.call('hget', lock, 'mode')
if not mode or not firstOwner(lock, true) then
  return -3
end
local reply = {1, redis.call('pttl', lock)}
local fields = redis.call('hgetall', lock)
for i = 1, #fields, 2 do
  local field = fields[i]
  if field ~= 'mode' and not isWriter(field) and (mode == 'read' or not string.find(field, ':00$')) then
    reply[#reply + 1] = field
    reply[#reply + 1] = redis.call('exists', holdKey(lock, field, 1)) == 1 and fields[i + 1] or '0'
  end
end
if #reply == 2 then
  return 0
end
return reply
