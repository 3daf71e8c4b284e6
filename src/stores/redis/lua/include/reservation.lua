-- Whether an otherwise grantable request must yield to a caller that has waited longer. `reservation` is '<waitedMs>
-- <permits> <id>' or false. A reservation with negative permits is suspended and blocks no request. permitsAfter is the
-- number of permits that would remain after the grant. A single attempt (waitedMs '-1') is not blocked while the object
-- is idle.
local function mustYield(reservation, waitedMs, permitsAfter, idle)
  local theirWaitedMs, permits = string.match(reservation or '', '^(%d+) (%d+) ')
  if not theirWaitedMs or (waitedMs == '-1' and idle) then
    return false
  end
  return tonumber(waitedMs) < tonumber(theirWaitedMs) and permitsAfter < tonumber(permits)
end
