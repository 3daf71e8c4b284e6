-- Removes the first waiter from the queue of a free lock if that waiter is dead, which means that its channel
-- has no subscriber. The other dead waiters of its client are removed too. The new first waiter is then notified.
-- KEYS: lock, queue, deadlines
-- ARGV: owner:string, nowMs:integer, channel:string, publish:string
-- RETURNS 1: skipped
-- RETURNS 0: kept
-- INCLUDE: fair/queue
-- INCLUDE: fair/notify
local queue, deadlines, head, nowMs = KEYS[2], KEYS[3], ARGV[1], tonumber(ARGV[2])
-- Publishing to the waiter's channel also checks that it is alive: PUBLISH returns 0 if there is no subscriber.
local function isAlive(owner)
  return redis.pcall(ARGV[4], ARGV[3] .. ':' .. owner, '0') ~= 0
end
if redis.call('exists', KEYS[1]) == 1 or redis.call('lindex', queue, 0) ~= head or isAlive(head) then
  return 0
end
local clientPrefix = string.match(head, '^[^:]*:?')
-- Rebuild the list, because one LREM for each dead waiter would take quadratic time.
local owners = redis.call('lrange', queue, 0, -1)
redis.call('del', queue)
for _, owner in ipairs(owners) do
  if string.sub(owner, 1, #clientPrefix) == clientPrefix and not isAlive(owner) then
    redis.call('zrem', deadlines, owner)
  else
    redis.call('rpush', queue, owner)
  end
end
keepQueue(queue, deadlines, nowMs)
notify(dropExpiredHeads(queue, deadlines, nowMs), ARGV[3], ARGV[4])
return 1
