-- Gives the latch a new round id. A round ends whenever the latch is set, opened or deleted. A count-down can be undone
-- only within its own round.
local function startRound(round, request, ttlMs)
  redis.call('del', round)
  redis.call('hset', round, 'id', string.match(request, '[^:]*$'))
  redis.call('pexpire', round, ttlMs)
end
