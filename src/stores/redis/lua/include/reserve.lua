-- Creates, refreshes or removes a reservation, and wakes the waiters if the change may unblock some of them.
-- `current` is the stored '<waitedMs> <permits> <id>' or false, and `write` stores a new value. Returns 1 if
-- the caller has the reservation, 0 if another waiter keeps it, and 2 for a removal.
local function reserve(current, write)
  local id, waitedMs, permits = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
  local theirWaitedMs, theirPermits, theirId = string.match(current or '', '^(%d+) (%-?%d+) (.*)$')
  if ARGV[4] == '0' then
    if theirId == id then
      redis.call('del', KEYS[1])
      redis.pcall(ARGV[6], ARGV[5], '0')
    end
    return 2
  end
  if theirId and theirId ~= id then
    -- A negative permit count means that the waiter has suspended its reservation. Until that waiter resumes,
    -- a waiter that needs fewer permits may take the reservation over.
    local borrows = permits > 0 and permits < -tonumber(theirPermits)
    local lends = math.abs(tonumber(theirPermits)) < -permits
    -- The stored waiting time may be one refresh interval out of date. Without this margin, two waiters would keep
    -- taking the reservation from each other. After 6 s of waiting, refreshes may be a second apart.
    local marginMs = tonumber(theirWaitedMs) < 6000 and 300 or 1300
    if not borrows and (lends or waitedMs <= tonumber(theirWaitedMs) + marginMs) then
      return 0
    end
  end
  write(ARGV[2] .. ' ' .. ARGV[3] .. ' ' .. id)
  if theirId and (waitedMs < tonumber(theirWaitedMs) or permits < tonumber(theirPermits)) then
    redis.pcall(ARGV[6], ARGV[5], '0')
  end
  return 1
end
