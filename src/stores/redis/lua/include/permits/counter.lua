-- The largest number that a double holds exactly.
local MAX_SAFE_INTEGER = 9007199254740991

-- The number under the count's key; false: there is none, nil: it is somebody's data.
local function readAvailable(counter)
  local value = redis.call('get', counter)
  return value and parseInteger(value)
end

-- As text, since clients read the largest integers wrongly.
local function formatInteger(number)
  return string.format('%.0f', number)
end

-- So many permits are available again; returns how many are then. A number that somebody has set too high stays where
-- it can be counted.
local function returnPermits(counter, available, permits)
  return redis.call('incrby', counter, math.min(permits, MAX_SAFE_INTEGER - available))
end

-- Whether the message to the waiters was published. Never a negative number: Java's listeners break on it.
local function publishPermits(publish, channel, permits)
  return type(redis.pcall(publish, channel, math.max(permits, 0))) ~= 'table'
end
