-- Returns the earliest expiry time among the held permits, followed by up to `limit` of their ids.
-- KEYS: leases
-- ARGV: nowMs:integer, limit:integer
-- RETURNS 1: held untilMs:string ids:string...
-- RETURNS 0: none
local function toHex(byte)
  return string.format('%02x', string.byte(byte))
end
local found = redis.call('zrangebyscore', KEYS[1], '(' .. ARGV[1], '+inf', 'withscores', 'limit', 0, ARGV[2])
if #found == 0 then
  return 0
end
local reply = {1, found[2]}
for i = 1, #found, 2 do
  -- Ids are stored as raw bytes, which not every client can decode.
  reply[#reply + 1] = string.gsub(found[i], '.', toHex)
end
return reply
