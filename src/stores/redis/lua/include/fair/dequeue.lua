-- The maximum number of elements to pass to unpack() at once. Lua fails on much longer lists.
local MAX_UNPACK = 5000
-- A queue entry expires at its deadline, which must be postponed when the holder extends its lease. To save
-- writes, corrections of up to this many ms are skipped.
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
  -- Add deltaMs to the deadline of every owner in the `scratch` set. ZUNIONSTORE gives each member of a plain
  -- set a score of 1, multiplies that by the weight deltaMs, and adds the result to the deadline.
  redis.call('zunionstore', deadlines, 2, deadlines, scratch, 'weights', 1, deltaMs)
  redis.call('del', scratch)
end

-- Returns the number of ms by which the expiry deadlines of all queue entries must be postponed, or 0. The
-- first waiter's entry should expire waitMs after the holder's lease ends (leaseEndMs). The deadline of each
-- later entry builds on the previous entry's, so all of them need the same correction.
local function deadlineLagMs(deadlines, head, waitMs, leaseEndMs)
  local deadline = redis.call('zscore', deadlines, head)
  local lagMs = deadline and leaseEndMs + waitMs - deadline or 0
  return lagMs > LAG_TOLERANCE_MS and lagMs or 0
end

-- Removes an owner from the queue and returns whether it was queued. Later entries then expire earlier by
-- waitMs, the time that the owner had for claiming the lock. leaseEndMs is when the holder's lease ends.
local function dequeue(queue, deadlines, scratch, owner, waitMs, leaseEndMs)
  local owners = redis.call('lrange', queue, 0, -1)
  local position = 1
  while owners[position] and owners[position] ~= owner do
    position = position + 1
  end
  -- The holder may have extended its lease since the entries' expiry deadlines were computed. When the first
  -- waiter leaves, postpone the other deadlines to match. Otherwise, in a queue that never empties, live
  -- waiters would eventually be removed as expired.
  local lagMs = position == 1 and deadlineLagMs(deadlines, owner, waitMs, leaseEndMs) or 0
  shiftDeadlines(deadlines, scratch, owners, position + 1, lagMs - waitMs)
  local found = redis.call('zrem', deadlines, owner)
  return found + redis.call('lrem', queue, 0, owner) > 0
end
