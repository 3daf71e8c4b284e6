-- Puts off the expiry of the permits of many owners. Never creates a permit and never brings an expiry forward.
-- KEYS: leases...
-- ARGV: nowMs:integer, ttlMs:integer, owners:string...
-- RETURNS: results:integer...
-- INCLUDE: permits/values
local earlierNowMs, laterNowMs = clockBounds(tonumber(ARGV[1]))
local expiresAtMs = math.min(laterNowMs + tonumber(ARGV[2]), NO_EXPIRY_MS)
local results = {}
for i, leases in ipairs(KEYS) do
  local zaddArgs = {}
  results[i] = 1
  for hex in string.gmatch(ARGV[i + 2], '%x+') do
    local id = fromHex(hex)
    local score = redis.pcall('zscore', leases, id)
    if type(score) == 'table' then
      results[i] = -1
    elseif not score or tonumber(score) <= earlierNowMs then
      results[i] = math.min(results[i], 0)
    elseif tonumber(score) < expiresAtMs then
      zaddArgs[#zaddArgs + 1] = expiresAtMs
      zaddArgs[#zaddArgs + 1] = id
    end
  end
  if results[i] == 1 and #zaddArgs > 0 then
    -- A full server allows ZREM, and after a first write, even of nothing, the script may go on to ZADD.
    redis.call('zrem', leases, '')
    redis.call('zadd', leases, unpack(zaddArgs))
  end
end
return results
