-- Lets a permit expire at another time, sooner or later than before.
-- KEYS: leases, request
-- ARGV: nowMs:integer, leaseMs:integer, recordTtlMs:integer, id:string
-- RETURNS 1: updated
-- RETURNS 0: gone
-- INCLUDE: permits/values
local leases, request = KEYS[1], KEYS[2]
-- A late copy must not undo what came after it.
if redis.call('exists', request) == 1 then
  return 1
end
local earlierNowMs, laterNowMs = clockBounds(tonumber(ARGV[1]))
local id = fromHex(ARGV[4])
local score = redis.call('zscore', leases, id)
if not score or tonumber(score) <= earlierNowMs then
  return 0
end
-- A full server allows DEL, and after a first write, even of nothing, the script may go on.
redis.call('del', request)
redis.call('set', request, 'set', 'px', ARGV[3])
redis.call('zadd', leases, math.min(laterNowMs + tonumber(ARGV[2]), NO_EXPIRY_MS), id)
return 1
