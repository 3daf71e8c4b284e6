-- Returns one SCAN page of the keys that match a pattern. The pattern is passed as a key, so that ACL rules apply to
-- it.
-- KEYS: pattern
-- ARGV: cursor:string, count:integer
-- RETURNS 1: scanned cursor:string keys:string...
local found = redis.call('scan', ARGV[1], 'match', KEYS[1], 'count', ARGV[2])
local reply = {1, found[1]}
for _, key in ipairs(found[2]) do
  reply[#reply + 1] = key
end
return reply
