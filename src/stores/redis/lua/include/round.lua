-- Records that a new round of the latch has started, so that a count-down from an earlier round cannot be undone in it.
local function startRound(round, request, ttlMs)
  redis.call('del', round)
  redis.call('hset', round, 'id', string.match(request, '[^:]*$'))
  redis.call('pexpire', round, ttlMs)
end
