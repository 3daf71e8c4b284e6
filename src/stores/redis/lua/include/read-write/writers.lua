-- Called after the writer has been removed. Switches the lock to read mode if read holds remain, or else deletes it.
-- Returns whether it found fields of the application.
local function downgradeOrFree(lock)
  if redis.call('hlen', lock) == 1 then
    redis.call('del', lock)
    return false
  end
  local foundData = sampleHasData(lock)
  redis.call('hset', lock, 'mode', 'read')
  updateExpiry(lock, math.huge)
  return foundData
end

-- Wakes all waiters and returns whether publishing succeeded. Two messages are published because Redisson
-- clients treat them differently: '1' wakes all threads that are already waiting, and '0' also wakes a thread
-- that is about to wait.
local function notifyAll(publish, channel)
  local published = redis.pcall(publish, channel, '1')
  redis.pcall(publish, channel, '0')
  return type(published) ~= 'table'
end
