-- Whether a request must be refused because a caller that has waited longer has reserved the lock or
-- semaphore. `reservation` is '<waitedMs> <permits> <id>' or false. A reservation with negative permits is
-- suspended and blocks no request. permitsAfter is the number of permits that would remain after the grant. A
-- single attempt (waitedMs '-1') is not blocked while there are no holders.
local function mustYield(reservation, waitedMs, permitsAfter, idle)
  local theirWaitedMs, permits = string.match(reservation or '', '^(%d+) (%d+) ')
  if not theirWaitedMs or (waitedMs == '-1' and idle) then
    return false
  end
  return tonumber(waitedMs) < tonumber(theirWaitedMs) and permitsAfter < tonumber(permits)
end
