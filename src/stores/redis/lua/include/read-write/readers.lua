-- Returns the key whose TTL is a reader's lease. i is 1 for the first acquire, and 2 or more for re-entries.
local function holdKey(lock, owner, i)
  local base = string.find(lock, '{', 1, true) and lock or '{' .. lock .. '}'
  return base .. ':' .. owner .. ':rwlock_timeout:' .. i
end

-- Whether a lease key that appears to be missing may be on another node because of slot migration. A node
-- that is receiving a slot rejects a multi-key command if one of the keys is absent. This function therefore
-- runs EXISTS on both the lock and the key, and treats an error as a migration in progress.
local function mayBeOnOtherNode(lock, key)
  return type(redis.pcall('exists', lock, key)) ~= 'number'
end

-- Returns the longest remaining lease among an owner's read holds, in ms; below 1 if all have expired. Returns
-- math.huge if a lease is unknown, e.g. because slot migration has put its key on another node. Include owners first.
local function longestHoldMs(lock, owner, count)
  local longestMs, holds = -2, tonumber(count) or 0
  -- A field of the application is no hold count. Counting down from a timestamp would block the server for days.
  if holds > 1 and not isOwner(owner) then
    return longestMs
  end
  for i = holds, 1, -1 do
    local key = holdKey(lock, owner, i)
    local remainingMs = redis.pcall('pttl', key)
    local unknown = type(remainingMs) ~= 'number' or remainingMs == -1 or (remainingMs == -2 and mayBeOnOtherNode(lock, key))
    longestMs = math.max(longestMs, unknown and math.huge or remainingMs)
  end
  return longestMs
end

-- Removes a reader's field and all of its hold keys.
local function dropReader(lock, owner, count)
  -- A server that is out of memory allows HDEL and DEL, and then allows all later writes in the script.
  redis.call('hdel', lock, owner)
  for i = tonumber(count) or 0, 1, -1 do
    -- During slot migration the server refuses a key that is not on this node, hence pcall.
    redis.pcall('del', holdKey(lock, owner, i))
  end
end
