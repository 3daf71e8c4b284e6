-- The maximum number of elements to pass to unpack() at once. Lua fails on much longer lists.
local MAX_UNPACK = 5000
-- Queue deadlines are postponed only if they are more than this many ms too early.
local LAG_TOLERANCE_MS = 100

-- Adds deltaMs to the deadlines of owners[first] and all later owners. One ZUNIONSTORE is much cheaper than a command
-- per owner. `scratch` is a temporary key, deleted before the function returns.
local function shiftDeadlines(deadlines, scratch, owners, first, deltaMs)
  if not owners[first] then
    return
  end
  for i = first, #owners, MAX_UNPACK do
    redis.call('sadd', scratch, unpack(owners, i, math.min(i + MAX_UNPACK - 1, #owners)))
  end
  -- ZUNIONSTORE gives each member of a plain set a score of 1, so the weight is the amount added.
  redis.call('zunionstore', deadlines, 2, deadlines, scratch, 'weights', 1, deltaMs)
  redis.call('del', scratch)
end

-- Returns how many ms the queue's deadlines must be postponed, or 0. The head's deadline should be waitMs after the
-- holder's lease ends (leaseEndMs), and each later deadline is based on the one before it.
local function deadlineLagMs(deadlines, head, waitMs, leaseEndMs)
  local deadline = redis.call('zscore', deadlines, head)
  local lagMs = deadline and leaseEndMs + waitMs - deadline or 0
  return lagMs > LAG_TOLERANCE_MS and lagMs or 0
end

-- Removes an owner from the queue and subtracts its waitMs from the deadlines of the waiters after it. leaseEndMs is
-- the time at which the holder's lease ends. Returns whether the owner was queued.
local function dequeue(queue, deadlines, scratch, owner, waitMs, leaseEndMs)
  local owners = redis.call('lrange', queue, 0, -1)
  local position = 1
  while owners[position] and owners[position] ~= owner do
    position = position + 1
  end
  -- Postpone the deadlines if they are too early. In a queue that never empties they would otherwise fall
  -- behind the clock, and live waiters would be dropped.
  local lagMs = position == 1 and deadlineLagMs(deadlines, owner, waitMs, leaseEndMs) or 0
  shiftDeadlines(deadlines, scratch, owners, position + 1, lagMs - waitMs)
  local found = redis.call('zrem', deadlines, owner)
  return found + redis.call('lrem', queue, 0, owner) > 0
end
