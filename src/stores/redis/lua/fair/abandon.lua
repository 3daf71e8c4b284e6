-- Cancels a fair acquire: removes the owner from the queue, and from the lock if it was granted in the meantime. The
-- tombstone rejects delayed duplicates of the acquire.
-- KEYS: lock, tombstone, queue, deadlines, scratch
-- ARGV: owner:string, waitMs:integer, tombstoneMs:integer, nowMs:integer, pollMs:integer, channel:string, publish:string
-- RETURNS 1: left
-- RETURNS 2: unannounced
-- RETURNS 0: none
-- INCLUDE: tombstone
-- INCLUDE: fair/queue
-- INCLUDE: fair/dequeue
-- INCLUDE: fair/notify
local lock, queue, deadlines, owner = KEYS[1], KEYS[3], KEYS[4], ARGV[1]
-- Use pcall so that the owner leaves the queue even if the lock key has the wrong type.
local freed = redis.pcall('hdel', lock, owner) == 1
writeTombstone(KEYS[2], ARGV[3])
repairQueue(queue, deadlines)
local wasHead = redis.call('lindex', queue, 0) == owner
local nowMs, ttlMs = tonumber(ARGV[4]), redis.call('pttl', lock)
local dequeued = dequeue(queue, deadlines, KEYS[5], owner, tonumber(ARGV[2]), nowMs + math.max(0, ttlMs))
keepQueue(queue, deadlines, nowMs)
if not dequeued and not freed then
  return 0
end
if wasHead or freed then
  local head, headRemainingMs = dropExpiredHeads(queue, deadlines, nowMs)
  local shouldNotify = head and needsWakeUp(ttlMs, headRemainingMs, tonumber(ARGV[5])) or freed and not head
  if shouldNotify and not notify(head, ARGV[6], ARGV[7]) then
    return 2
  end
end
return 1
