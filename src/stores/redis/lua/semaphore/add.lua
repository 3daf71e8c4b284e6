-- Adds permits, or removes some if `permits` is negative. A missing counter starts at `initial`, or stays missing if
-- `initial` is negative.
-- KEYS: semaphore, request
-- ARGV: permits:integer, initial:integer, requestMs:integer, channel:string, publish:string
-- RETURNS 1: added
-- RETURNS 2: unannounced
-- RETURNS 0: missing
-- RETURNS -1: overflow
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
local semaphore, request = KEYS[1], KEYS[2]
local record = redis.call('get', request)
if record == 'missing' then
  return 0
end
if record == 'overflow' then
  return -1
end
if record then
  return parseInteger(record) and 1 or -2
end
local value = redis.call('get', semaphore)
local count = parseInteger(value or ARGV[2])
if not count then
  return -3
end
local sum = string.format('%.0f', count + tonumber(ARGV[1]))

-- Run DEL first: a server that is out of memory accepts DEL, and then accepts all later writes in the script.
redis.call('del', request)
if not value and count < 0 then
  redis.call('set', request, 'missing', 'px', ARGV[3])
  return 0
end
if not parseInteger(sum) then
  redis.call('set', request, 'overflow', 'px', ARGV[3])
  return -1
end
redis.call('set', request, ARGV[1], 'px', ARGV[3])
-- Unlike SET, INCRBY keeps the key's TTL.
redis.call('incrby', semaphore, value and ARGV[1] or sum)
-- Never publish a negative number of permits, because Redisson's listeners would fail.
local published = redis.pcall(ARGV[5], ARGV[4], tonumber(sum) < 0 and '0' or sum)
if type(published) == 'table' then
  return 2
end
return 1
