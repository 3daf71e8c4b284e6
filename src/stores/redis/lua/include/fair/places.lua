-- More values at once are too many for Lua.
local MOST = 5000
-- The queue's deadlines may be so far behind before they are moved on.
local SLACK_MS = 100

-- Moves the deadlines of a queue's owners from the `first` on, all with one command: one for each would cost far more.
-- The key `spare` lasts no longer than that.
local function shift(deadlines, spare, owners, first, byMs)
  if not owners[first] then
    return
  end
  for i = first, #owners, MOST do
    redis.call('sadd', spare, unpack(owners, i, math.min(i + MOST - 1, #owners)))
  end
  -- In a set each member counts as 1.
  redis.call('zunionstore', deadlines, 2, deadlines, spare, 'weights', 1, byMs)
  redis.call('del', spare)
end

-- How far the queue's deadlines are behind, by that of its head: it counts from the end of the holder's TTL, and all others
-- from it.
local function lateness(deadlines, head, waitMs, endMs)
  local deadline = redis.call('zscore', deadlines, head)
  local lateMs = deadline and endMs + waitMs - deadline or 0
  return lateMs > SLACK_MS and lateMs or 0
end

-- Takes an owner out of the queue; those behind it do not count with its wait any more. The holder's TTL ends at `endMs`.
-- Answers whether it was in.
local function dequeue(queue, deadlines, spare, owner, waitMs, endMs)
  local owners = redis.call('lrange', queue, 0, -1)
  local place = 1
  while owners[place] and owners[place] ~= owner do
    place = place + 1
  end
  -- In a queue that never empties the clock would overtake the deadlines, and the living would be dropped.
  local lateMs = place == 1 and lateness(deadlines, owner, waitMs, endMs) or 0
  shift(deadlines, spare, owners, place + 1, lateMs - waitMs)
  local found = redis.call('zrem', deadlines, owner)
  return found + redis.call('lrem', queue, 0, owner) > 0
end
