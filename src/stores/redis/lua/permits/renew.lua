-- Extends the leases of several owners' permits. Never creates a permit and never shortens a lease. Returns one result
-- per owner: 1 if renewed, 0 if any of its permits is gone, -1 if the key cannot be read.
-- A ttlMs of 0 changes nothing.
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
    elseif tonumber(ARGV[2]) > 0 and tonumber(score) < expiresAtMs then
      zaddArgs[#zaddArgs + 1] = expiresAtMs
      zaddArgs[#zaddArgs + 1] = id
    end
  end
  if results[i] == 1 and #zaddArgs > 0 then
    -- The ZREM changes nothing, but lets the script run on a server that is out of memory: once one write is accepted,
    -- all later writes in the script are accepted too.
    redis.call('zrem', leases, '')
    redis.call('zadd', leases, unpack(zaddArgs))
  end
end
return results
