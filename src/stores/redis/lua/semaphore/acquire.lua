-- Acquires permits. A missing counter is created with `initial` permits, unless `initial` is negative. Safe to retry.
-- KEYS: semaphore, request, reservation
-- ARGV: permits:integer, initial:integer, requestMs:integer, channel:string, publish:string, waitedMs:integer
-- RETURNS 1: granted left:string
-- RETURNS 0: busy available:string
-- RETURNS -1: uninitialised
-- RETURNS -2: dead
-- RETURNS -3: foreign
-- RETURNS -5: reserved
-- INCLUDE: reservation
-- INCLUDE: parse-integer
local semaphore, request = KEYS[1], KEYS[2]
local permits = tonumber(ARGV[1])
local value = redis.call('get', semaphore)
local count = parseInteger(value or ARGV[2])
if not count then
  return -3
end
-- The idempotency record shows that this request has already run, so a duplicate takes no permits.
local record = redis.call('get', request)
if record then
  if not parseInteger(record) then
    return -2
  end
  -- Make a write so that the following WAIT has something to wait for. Since Redis 7.2, WAIT covers only the writes of
  -- its own connection, and the original request may have used another connection.
  redis.call('pexpire', request, ARGV[3])
  return {1, value or '0'}
end
if not value and count < 0 then
  return -1
end

if not value then
  redis.call('set', semaphore, ARGV[2])
end
local granted = count >= permits
local reservation = granted and value and redis.call('get', KEYS[3])
if reservation then
  -- The counter does not show whether any permits are held. Assume that none are (idle) if the initial count is
  -- unknown, or if the counter is at least the initial count or the count that the reserving waiter needs.
  local idle = count >= math.min(tonumber(ARGV[2]), tonumber(string.match(reservation, ' (%d+) ') or 0))
  if mustYield(reservation, ARGV[6], count - permits, idle) then
    return -5
  end
end
if granted then
  redis.call('decrby', semaphore, ARGV[1])
  redis.call('set', request, '-' .. ARGV[1], 'px', ARGV[3])
  count = count - permits
end
-- Return the count as a string, because some clients round integers near 2^53.
local available = string.format('%.0f', count)
if not value and count > 0 then
  redis.pcall(ARGV[5], ARGV[4], available)
end
if granted then
  return {1, available}
end
return {0, available}
