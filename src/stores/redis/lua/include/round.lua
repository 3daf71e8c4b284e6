-- Starts a new round of the latch by storing a new round id. A round is one use of the latch: it ends when
-- the latch is set again, opens or is deleted. The id ensures that a count-down is undone only in the round
-- in which it was made.
local function startRound(round, request, ttlMs)
  redis.call('del', round)
  redis.call('hset', round, 'id', string.match(request, '[^:]*$'))
  redis.call('pexpire', round, ttlMs)
end
