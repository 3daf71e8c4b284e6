-- Stores and returns the next fencing token, or returns nil if there is no valid one. The token is a string, because
-- some clients round integers near 2^53. Call this before any other write, so that a server that is out of memory or
-- refuses TIME rejects the script before anything has changed.
local function issueToken(key, fencingTokens)
  local last = lastToken(key)
  if not last then
    return nil
  end
  local token = last + 1
  if fencingTokens == 'clock' then
    local time = redis.call('time')
    token = math.max(token, time[1] * 1000000 + time[2])
  end
  if token > 9007199254740991 then
    return nil
  end
  local text = string.format('%.0f', token)
  if token == last + 1 then
    redis.call('incr', key)
  else
    redis.call('set', key, text)
  end
  return text
end
