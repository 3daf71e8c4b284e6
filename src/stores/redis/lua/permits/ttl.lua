-- Returns the remaining lease of a permit in ms, or -1 if it never expires.
-- KEYS: leases
-- ARGV: nowMs:integer, id:string
-- RETURNS 1: held ttlMs:integer
-- RETURNS 0: gone
-- INCLUDE: permits/values
local earlierNowMs = clockBounds(tonumber(ARGV[1]))
local score = tonumber(redis.call('zscore', KEYS[1], fromHex(ARGV[2])) or 0)
if score <= earlierNowMs then
  return 0
end
return {1, score < NO_EXPIRY_MS and score - earlierNowMs or -1}
