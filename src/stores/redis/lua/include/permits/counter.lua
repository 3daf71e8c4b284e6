-- The largest integer that a double represents exactly (2^53 - 1).
local MAX_SAFE_INTEGER = 9007199254740991

-- Returns the number of available permits, false if the key is missing, or nil if it holds unrelated data.
local function readAvailable(counter)
  local value = redis.call('get', counter)
  return value and parseInteger(value)
end

-- Formats an integer as a string, because some clients round integer replies near 2^53.
local function formatInteger(number)
  return string.format('%.0f', number)
end

-- Replaces the counter's value in two steps: subtracts the old one, then adds the new one. The difference between the
-- two may be too large for a Lua number to represent exactly. Unlike SET, both commands keep the TTL.
local function setAvailable(counter, available, newAvailable)
  if available then
    redis.call('decrby', counter, formatInteger(available))
  end
  redis.call('incrby', counter, formatInteger(newAvailable))
end

-- Adds permits to the counter and returns its new value. The value is capped at MAX_SAFE_INTEGER, in case the counter
-- was set too high externally.
local function returnPermits(counter, available, permits)
  return redis.call('incrby', counter, math.min(permits, MAX_SAFE_INTEGER - available))
end

-- Publishes a number of permits to the waiters and returns whether that succeeded. Negative numbers are sent as 0,
-- because they break Redisson's listeners.
local function publishPermits(publish, channel, permits)
  return type(redis.pcall(publish, channel, math.max(permits, 0))) ~= 'table'
end
