-- The key of an owner's i-th read hold; its TTL is the lease of that hold.
local function holdKey(lock, owner, i)
  local base = string.find(lock, '{', 1, true) and lock or '{' .. lock .. '}'
  return base .. ':' .. owner .. ':rwlock_timeout:' .. i
end

-- Whether a hold's key that seems to be missing may be at another node. While the slot moves, the node that gets it answers
-- for a single key as if it had them all, but refuses two of which one is missing.
local function mayBeOnOtherNode(lock, key)
  return type(redis.pcall('exists', lock, key)) ~= 'number'
end

-- How long the longest of an owner's read holds still lasts; below 1: all have run out. While the slot moves to another
-- node, that of a key which is not here cannot be told, and may be long.
local function longestHoldMs(lock, owner, count)
  local longestMs = -2
  for i = tonumber(count) or 0, 1, -1 do
    local key = holdKey(lock, owner, i)
    local remainingMs = redis.pcall('pttl', key)
    local unknown = type(remainingMs) ~= 'number' or remainingMs == -1 or (remainingMs == -2 and mayBeOnOtherNode(lock, key))
    longestMs = math.max(longestMs, unknown and math.huge or remainingMs)
  end
  return longestMs
end

-- Removes a reader and its holds.
local function dropReader(lock, owner, count)
  -- HDEL and DEL are writes that a full server allows; after them a script may go on to others.
  redis.call('hdel', lock, owner)
  for i = tonumber(count) or 0, 1, -1 do
    -- Refused for one that is not here while the slot moves.
    redis.pcall('del', holdKey(lock, owner, i))
  end
end
