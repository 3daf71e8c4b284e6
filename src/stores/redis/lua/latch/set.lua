-- Sets the count of a latch and notifies subscribers that it is closed. A closed latch changes only if overwrites is 1.
-- KEYS: latch, request, round
-- ARGV: count:integer, requestMs:integer, channel:string, publish:string, ttlMs:integer, overwrites:integer
-- RETURNS 1: set
-- RETURNS 2: unannounced
-- RETURNS 0: kept
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: round
local latch, request, round = KEYS[1], KEYS[2], KEYS[3]
local record = redis.call('get', request)
if record == 'set' then
  return 1
end
if record then
  return record == 'kept' and 0 or -2
end
local value = redis.call('get', latch)
local count = parseInteger(value or '0')
if not count then
  return -3
end
local isKept = count > 0 and ARGV[6] == '0'
redis.call('set', request, isKept and 'kept' or 'set', 'px', ARGV[2])
if isKept then
  return 0
end
-- A latch with a count of zero is stored as a missing key. An existing key would prevent setting it again.
if ARGV[1] == '0' then
  redis.call('del', latch)
  return 1
end
redis.call('set', latch, ARGV[1])
if ARGV[5] ~= '0' then
  redis.call('pexpire', latch, ARGV[5])
end
startRound(round, request, ARGV[2])
local published = redis.pcall(ARGV[4], ARGV[3], '1')
if type(published) == 'table' then
  return 2
end
return 1
