-- Ends an owner: removes its field, or leaves the lock shut for the rest of its minimum hold, and tells the head of the queue.
-- KEYS: lock, tombstone, queue, deadlines
-- ARGV: owner:string, channel:string, publish:string, keepMs:integer, entombMs:integer, nowMs:integer
-- RETURNS 1: released
-- RETURNS 2: unannounced
-- RETURNS 0: gone
-- RETURNS -1: taken
-- INCLUDE: release-owner
-- INCLUDE: tombstone
-- INCLUDE: fair/queue
-- INCLUDE: fair/notify
local lock = KEYS[1]
local found, released = releaseOwner(lock, ARGV[1], tonumber(ARGV[4]))
writeTombstone(KEYS[2], ARGV[5])
local taken = found == 0 and redis.call('exists', lock) == 1
-- Of a lock that expired nobody was told yet.
if released == 0 and (found == 1 or taken) then
  return taken and -1 or 1
end
local head = dropExpiredHeads(KEYS[3], KEYS[4], tonumber(ARGV[6]))
-- Without a head all are told: plain locks have the same key, and what took this one may have taken the queue along.
local published = notify(head, ARGV[2], ARGV[3])
if found == 0 then
  return 0
end
return published and 1 or 2
