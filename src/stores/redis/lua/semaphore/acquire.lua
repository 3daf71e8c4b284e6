-- Acquires permits. A missing counter is created with `initial` permits, unless `initial` is negative. Safe to retry.
-- KEYS: semaphore, request, reservation
-- ARGV: permits:integer, initial:integer, requestMs:integer, channel:string, publish:string, waitedMs:integer
-- RETURNS 1: granted left:string
-- RETURNS 0: busy available:string
-- RETURNS -1: uninitialised
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- RETURNS -5: reserved
-- INCLUDE: bless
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
  -- The client may send WAIT after this script. Since Redis 7.2, WAIT covers only its own connection's
  -- writes, and the original request may have used another connection, so this duplicate must write too.
  redis.call('pexpire', request, ARGV[3])
  bless(semaphore)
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
  -- `idle` means that no permits are held, which the counter alone cannot show. Assume idle if the initial
  -- count (ARGV[2]) is unknown, or if the counter has reached that count or the number of reserved permits.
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
  bless(semaphore)
  return {1, available}
end
return {0, available}
