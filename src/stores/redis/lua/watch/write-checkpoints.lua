-- Saves a watch's checkpoints, given as alternating fields and values. An empty value deletes the field.
-- KEYS: checkpoints
-- ARGV: ttlMs:integer, entries:string...
-- RETURNS 1: marked
local checkpoints = KEYS[1]
for i = 2, #ARGV, 2 do
  if ARGV[i + 1] == '' then
    redis.call('hdel', checkpoints, ARGV[i])
  else
    redis.call('hset', checkpoints, ARGV[i], ARGV[i + 1])
  end
end
if redis.call('pttl', checkpoints) < tonumber(ARGV[1]) then
  redis.call('pexpire', checkpoints, ARGV[1])
end
return 1
