-- Stores a new round id. A latch is reusable, and the id identifies its current use: it changes when the
-- latch is set, opens or is deleted. latch/cancel.lua checks the id, so that cancelling a countDown() request
-- from an earlier use cannot raise the current count.
local function startRound(round, request, ttlMs)
  redis.call('del', round)
  redis.call('hset', round, 'id', string.match(request, '[^:]*$'))
  redis.call('pexpire', round, ttlMs)
end
