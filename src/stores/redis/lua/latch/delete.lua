-- Deletes a latch, which opens it, and notifies the waiters.
-- KEYS: latch, request, round
-- ARGV: requestMs:integer, channel:string, publish:string
-- RETURNS 1: deleted
-- RETURNS 2: unannounced
-- RETURNS 0: missing
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: delete-counter
-- INCLUDE: round
local request, round = KEYS[2], KEYS[3]
local status = deleteCounter(KEYS[1], request, ARGV[1])
if status then
  return status
end
startRound(round, request, ARGV[1])
-- Publish '0' (open). Redisson publishes '1' here, which leaves its waiters blocked although the latch is open.
local published = redis.pcall(ARGV[3], ARGV[2], '0')
if type(published) == 'table' then
  return 2
end
return 1
