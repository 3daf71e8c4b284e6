-- More values at once are too many for Lua.
local MAX_UNPACK = 5000
-- The queue's deadlines may be so far behind before they are moved on.
local LAG_TOLERANCE_MS = 100

-- Moves the deadlines of a queue's owners from the `first` on, all with one command: one for each would cost far more.
-- The key `spare` lasts no longer than that.
local function shiftDeadlines(deadlines, scratch, owners, first, deltaMs)
  if not owners[first] then
    return
  end
  for i = first, #owners, MAX_UNPACK do
    redis.call('sadd', scratch, unpack(owners, i, math.min(i + MAX_UNPACK - 1, #owners)))
  end
  -- In a set each member counts as 1.
  redis.call('zunionstore', deadlines, 2, deadlines, scratch, 'weights', 1, deltaMs)
  redis.call('del', scratch)
end

-- How far the queue's deadlines are behind, by that of its head: it counts from the end of the holder's TTL, and all others
-- from it.
local function deadlineLagMs(deadlines, head, waitMs, leaseEndMs)
  local deadline = redis.call('zscore', deadlines, head)
  local lagMs = deadline and leaseEndMs + waitMs - deadline or 0
  return lagMs > LAG_TOLERANCE_MS and lagMs or 0
end

-- Takes an owner out of the queue; those behind it do not count with its wait any more. The holder's TTL ends at `endMs`.
-- Answers whether it was in.
local function dequeue(queue, deadlines, scratch, owner, waitMs, leaseEndMs)
  local owners = redis.call('lrange', queue, 0, -1)
  local position = 1
  while owners[position] and owners[position] ~= owner do
    position = position + 1
  end
  -- In a queue that never empties the clock would overtake the deadlines, and the living would be dropped.
  local lagMs = position == 1 and deadlineLagMs(deadlines, owner, waitMs, leaseEndMs) or 0
  shiftDeadlines(deadlines, scratch, owners, position + 1, lagMs - waitMs)
  local found = redis.call('zrem', deadlines, owner)
  return found + redis.call('lrem', queue, 0, owner) > 0
end
