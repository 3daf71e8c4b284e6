-- Returns the ids that are already held, and the ZADD arguments for all ids. An existing expiry is never shortened.
local function leaseEntries(leases, ids, expiresAtMs)
  local held, zaddArgs = {}, {}
  for i, id in ipairs(ids) do
    local score = redis.call('zscore', leases, id)
    held[#held + 1] = score and id or nil
    zaddArgs[2 * i - 1] = math.max(expiresAtMs, tonumber(score or 0))
    zaddArgs[2 * i] = id
  end
  return held, zaddArgs
end
