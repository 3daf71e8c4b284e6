-- Reads, writes or removes a guarded value, unless the fencing token is lower than the highest one seen.
-- Every accepted call, including a read, stores its token as the highest one seen.
-- KEYS: guarded
-- ARGV: token:integer, step:string, value:string
-- RETURNS 1: passed values:string...
-- RETURNS 0: stale floor:string
-- RETURNS -3: wrongType
-- INCLUDE: parse-token
local guarded, step = KEYS[1], ARGV[2]
local storedToken = redis.call('hget', guarded, 'token')
local floor = parseToken(storedToken or '0')
-- A hash with any other field is unrelated data, even if it has a field named 'token'.
local knownFields = (storedToken and 1 or 0) + redis.call('hexists', guarded, 'value')
if not floor or not storedToken and knownFields > 0 or redis.call('hlen', guarded) ~= knownFields then
  return -3
end
if tonumber(ARGV[1]) < floor then
  return {0, storedToken}
end
local value = step == 'read' and redis.call('hget', guarded, 'value')
if step == 'write' then
  redis.call('hset', guarded, 'token', ARGV[1], 'value', ARGV[3])
elseif tonumber(ARGV[1]) > floor then
  redis.call('hset', guarded, 'token', ARGV[1])
end
if step == 'remove' then
  redis.call('hdel', guarded, 'value')
end
local reply = {1}
if value then
  reply[2] = value
end
return reply
