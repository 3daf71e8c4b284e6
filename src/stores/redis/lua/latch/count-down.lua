-- Decrements a latch. When the count reaches zero, deletes the key and notifies the waiters that the latch is open.
-- KEYS: latch, request, round
-- ARGV: requestMs:integer, channel:string, publish:string
-- RETURNS 1: counted left:string
-- RETURNS 2: unannounced
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: round
local latch, request, round = KEYS[1], KEYS[2], KEYS[3]
local record = redis.call('get', request)
if record == 'ended' then
  return -2
end
if record then
  return {1, string.match(record, '^%d+') or '0'}
end
local value = redis.call('get', latch)
local count = parseInteger(value or '0')
if not count then
  return -3
end
-- Run DEL first: a server that is out of memory accepts DEL, and then accepts all later writes in the script.
redis.call('del', request)
if count > 1 then
  redis.call('decr', latch)
  -- Return the count as a string, because some clients round integers near 2^53.
  local remaining = string.format('%.0f', count - 1)
  local roundId = redis.call('hget', round, 'id')
  redis.call('set', request, roundId and remaining .. ' ' .. roundId or remaining, 'px', ARGV[1])
  return {1, remaining}
end
redis.call('del', latch)
redis.call('set', request, 'open', 'px', ARGV[1])
if count == 1 then
  startRound(round, request, ARGV[1])
  local published = redis.pcall(ARGV[3], ARGV[2], '0')
  if type(published) == 'table' then
    return 2
  end
end
return {1, '0'}
