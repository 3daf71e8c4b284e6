-- Acquires all available permits and returns their number. A missing counter is treated as having `initial` permits.
-- KEYS: semaphore, request
-- ARGV: initial:integer, requestMs:integer
-- RETURNS 1: drained permits:string
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
local semaphore, request = KEYS[1], KEYS[2]
local record = redis.call('get', request)
if record then
  local delta = parseInteger(record)
  if not delta then
    return -2
  end
  return {1, string.format('%.0f', 0 - delta)}
end
local value = redis.call('get', semaphore)
local count = parseInteger(value or ARGV[1])
if not count then
  return -3
end
if count <= 0 then
  redis.call('set', request, '0', 'px', ARGV[2])
  return {1, '0'}
end
local permits = string.format('%.0f', count)
redis.call('set', request, '-' .. permits, 'px', ARGV[2])
if value then
  -- Unlike SET, DECRBY keeps the key's TTL.
  redis.call('decrby', semaphore, permits)
else
  redis.call('set', semaphore, '0')
end
return {1, permits}
