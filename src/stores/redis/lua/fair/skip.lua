-- Removes the first waiter from the queue of a free lock if that waiter is dead, which means that its channel
-- has no subscriber. Dead waiters of the same client that directly follow it are removed too. The new first
-- waiter is then notified.
-- KEYS: lock, queue, deadlines
-- ARGV: owner:string, nowMs:integer, channel:string, publish:string
-- RETURNS 1: skipped
-- RETURNS 0: kept
-- INCLUDE: fair/queue
-- INCLUDE: fair/notify
local queue, deadlines, head = KEYS[2], KEYS[3], ARGV[1]
if redis.call('exists', KEYS[1]) == 1 or redis.call('lindex', queue, 0) ~= head then
  return 0
end
local clientPrefix = string.match(head, '^[^:]*:?')
local skipped, alive = false, false
while head and not alive and string.sub(head, 1, #clientPrefix) == clientPrefix do
  -- Publishing to the waiter's channel also checks that it is alive: PUBLISH returns 0 if there is no subscriber.
  alive = redis.pcall(ARGV[4], ARGV[3] .. ':' .. head, '0') ~= 0
  if not alive then
    redis.call('lpop', queue)
    redis.call('zrem', deadlines, head)
    head = redis.call('lindex', queue, 0)
    skipped = true
  end
end
if not alive then
  notify(dropExpiredHeads(queue, deadlines, tonumber(ARGV[2])), ARGV[3], ARGV[4])
end
return skipped and 1 or 0
