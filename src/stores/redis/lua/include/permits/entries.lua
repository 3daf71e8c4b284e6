-- Prepares the ZADD that stores the given permits. Returns the permit ids that are already held, and the ZADD
-- arguments for all of the permits. A permit that already has a later expiry keeps it.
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
