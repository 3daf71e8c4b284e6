-- Raises the token counter to at least `floor`, so that every later fencing token is higher. Never lowers the counter.
-- KEYS: token
-- ARGV: floor:integer
-- RETURNS 1: known token:string
-- RETURNS -4: badToken
-- INCLUDE: parse-token
-- INCLUDE: last-token
local token = lastToken(KEYS[1])
if not token then
  return -4
end
if token < tonumber(ARGV[1]) then
  redis.call('set', KEYS[1], ARGV[1])
  return {1, ARGV[1]}
end
return {1, string.format('%.0f', token)}
