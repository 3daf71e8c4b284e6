-- Whether a request that could be granted must wait for a longer waiter. `reservation` is '<waitedMs> <permits> <id>', or
-- false; negative permits hold back nobody. `spare` permits would remain after the grant.
-- A single attempt (-1) is not held back while the object is idle.
local function isHeldBack(reservation, waitedMs, spare, idle)
  local theirMs, permits = string.match(reservation or '', '^(%d+) (%d+) ')
  if not theirMs or (waitedMs == '-1' and idle) then
    return false
  end
  return tonumber(waitedMs) < tonumber(theirMs) and spare < tonumber(permits)
end
