-- Takes a count-down back and notes that it is over, so that a late copy does nothing. What opened the latch stays, and
-- so does what was counted in an earlier round.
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
-- A full server allows DEL, and after a first write the script may go on to SET.
redis.call('del', request)
redis.call('set', request, 'ended', 'px', ARGV[1])
if not count or count < 1 or currentRound[1] and currentRound[1] ~= roundId then
  return 0
end
-- In one round a count goes up by what is undone only: one that is higher belongs to a round that a peer has begun.
if count > tonumber(countAfter) + tonumber(currentRound[2] or '0') or not parseInteger(string.format('%.0f', count + 1)) then
  return 0
end
redis.call('incr', latch)
redis.call('hincrby', round, 'undone', 1)
redis.call('pexpire', round, ARGV[1])
return 1
