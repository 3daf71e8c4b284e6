-- Sets a permit's lease to leaseMs from now, which may extend or shorten it.
-- KEYS: leases, request
-- ARGV: nowMs:integer, leaseMs:integer, recordTtlMs:integer, id:string
-- RETURNS 1: updated
-- RETURNS 0: gone
-- INCLUDE: permits/values
local leases, request = KEYS[1], KEYS[2]
-- A delayed duplicate must not overwrite a later change.
if redis.call('exists', request) == 1 then
  return 1
end
local earlierNowMs, laterNowMs = clockBounds(tonumber(ARGV[1]))
local id = fromHex(ARGV[4])
local score = redis.call('zscore', leases, id)
if not score or tonumber(score) <= earlierNowMs then
  return 0
end
-- A server that is out of memory allows DEL, even of a missing key, and then allows all later writes in the script.
redis.call('del', request)
redis.call('set', request, 'set', 'px', ARGV[3])
redis.call('zadd', leases, math.min(laterNowMs + tonumber(ARGV[2]), NO_EXPIRY_MS), id)
return 1
