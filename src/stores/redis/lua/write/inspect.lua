-- Returns a read/write lock's TTL and its writers, as alternating owners and hold counts.
-- KEYS: lock
-- ARGV:
-- RETURNS 1: held ttlMs:integer holders:string...
-- RETURNS 0: free
-- RETURNS -3: wrongType
-- INCLUDE: owners
-- INCLUDE: read-write/is-writer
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
  -- A field that ends in ':00' is the placeholder that keeps a released write lock taken until its minimum
  -- hold time ends.
  if mode == 'write' and (isWriter(field) or string.find(field, ':00$')) then
    reply[#reply + 1] = (string.gsub(field, ':write$', ''))
    reply[#reply + 1] = fields[i + 1]
  end
end
if #reply == 2 then
  return 0
end
return reply
