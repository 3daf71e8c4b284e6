-- Deletes a semaphore's counter, with the record of its `permits` option, and notifies the waiters.
-- KEYS: semaphore, request, option
-- ARGV: requestMs:integer, channel:string, publish:string
-- RETURNS 1: deleted
-- RETURNS 2: unannounced
-- RETURNS 0: missing
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: delete-counter
local status = deleteCounter(KEYS[1], KEYS[2], ARGV[1])
-- The record may have outlived its counter. A duplicate must spare that of a newer counter.
if not status or status == 0 and not redis.pcall('get', KEYS[1]) then
  redis.call('del', KEYS[3])
end
if status then
  return status
end
return type(redis.pcall(ARGV[3], ARGV[2], '0')) == 'table' and 2 or 1
