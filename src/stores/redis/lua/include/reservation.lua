-- Whether an acquire must be refused because a caller that has waited longer has reserved the lock or
-- semaphore. Only an acquire that would leave too few permits for that caller is refused.
-- - reservation: the stored value, '<waitedMs> <permits> <id>', or false if there is none. A permit count
--   of 0 is a pause, which blocks no acquire.
-- - waitedMs: how long the acquiring caller has waited, or '-1' if it tries only once.
-- - permitsAfter: the number of permits that would remain if the acquire were granted.
-- - idle: true if there are no holders. A caller that tries only once is then never refused.
local function mustYield(reservation, waitedMs, permitsAfter, idle)
  local theirWaitedMs, permits = string.match(reservation or '', '^(%d+) (%d+) ')
  if not theirWaitedMs or (waitedMs == '-1' and idle) then
    return false
  end
  return tonumber(waitedMs) < tonumber(theirWaitedMs) and permitsAfter < tonumber(permits)
end
