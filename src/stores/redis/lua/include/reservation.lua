-- Whether a request that could be granted must wait for a longer waiter. `reservation` is '<waitedMs> <permits> <id>', or
-- false; negative permits hold back nobody. `spare` permits would remain after the grant.
-- A single attempt (-1) is not held back while the object is idle.
local function mustYield(reservation, waitedMs, permitsAfter, idle)
  local theirWaitedMs, permits = string.match(reservation or '', '^(%d+) (%d+) ')
  if not theirWaitedMs or (waitedMs == '-1' and idle) then
    return false
  end
  return tonumber(waitedMs) < tonumber(theirWaitedMs) and permitsAfter < tonumber(permits)
end
