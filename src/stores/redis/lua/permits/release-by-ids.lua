-- Releases permits by id, regardless of which client acquired them. If `all` is 1, releases none unless all are held.
-- KEYS: counter, leases
-- ARGV: channel:string, publish:string, nowMs:integer, all:integer, ids:string...
-- RETURNS 1: released number:integer
-- RETURNS 2: unannounced number:integer
-- RETURNS 0: none
-- RETURNS -3: wrongType
-- INCLUDE: permits/values
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
-- INCLUDE: permits/ids
local counter, leases = KEYS[1], KEYS[2]
local earlierNowMs = clockBounds(tonumber(ARGV[3]))
local available = readAvailable(counter)
if available == nil then
  return -3
end
local ids = {}
for _, id in ipairs(idsFromArgs(ARGV, 5)) do
  local score = redis.call('zscore', leases, id)
  -- Expired permits are skipped; the next acquire reclaims them.
  if score and tonumber(score) > earlierNowMs then
    ids[#ids + 1] = id
  end
end
local released = #ids
if released == 0 or released < #ARGV - 4 and ARGV[4] == '1' then
  return 0
end
redis.call('zrem', leases, unpack(ids))
if available then
  available = returnPermits(counter, available, released)
end
local published = publishPermits(ARGV[2], ARGV[1], #ARGV == 5 and available or released)
return {published and 1 or 2, released}
