-- Cancels a countDown() request. If the request decremented the latch, adds 1 back, unless the latch has
-- since opened, been deleted or been set again. A delayed duplicate of the cancelled request does nothing.
-- KEYS: latch, request, round
-- ARGV: requestMs:integer
-- RETURNS 1: undone
-- RETURNS 0: marked
-- INCLUDE: parse-integer
local latch, request, round = KEYS[1], KEYS[2], KEYS[3]
local countAfter, roundId = string.match(redis.call('get', request) or '', '^(%d+) ?(.*)$')
local value = countAfter and redis.call('get', latch)
local count = value and parseInteger(value)
local currentRound = redis.call('hmget', round, 'id', 'undone')
-- Run DEL first: a server that is out of memory accepts DEL, and then accepts all later writes in the script.
redis.call('del', request)
redis.call('set', request, 'ended', 'px', ARGV[1])
if not count or count < 1 or currentRound[1] and currentRound[1] ~= roundId then
  return 0
end
-- Do not add 1 back if a Redisson client has set the latch to a new count. That shows as a count higher than
-- the one that the cancelled request left (countAfter) plus the number of other cancellations.
if count > tonumber(countAfter) + tonumber(currentRound[2] or '0') or not parseInteger(string.format('%.0f', count + 1)) then
  return 0
end
redis.call('incr', latch)
redis.call('hincrby', round, 'undone', 1)
redis.call('pexpire', round, ARGV[1])
return 1
