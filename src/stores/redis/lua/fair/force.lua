-- Force-releases a fair lock by removing only the listed owners, then notifies the head of the queue.
-- KEYS: lock, queue, deadlines
-- ARGV: channel:string, publish:string, nowMs:integer, owners:string...
-- RETURNS 1: freed
-- RETURNS 2: unannounced
-- RETURNS 0: none
-- INCLUDE: fair/queue
-- INCLUDE: fair/notify
local removed = 0
for i = 4, #ARGV do
  removed = removed + redis.call('hdel', KEYS[1], ARGV[i])
end
if removed == 0 then
  return 0
end
local head = dropExpiredHeads(KEYS[2], KEYS[3], tonumber(ARGV[3]))
if not notify(head, ARGV[1], ARGV[2]) then
  return 2
end
return 1
