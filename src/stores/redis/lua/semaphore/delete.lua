-- Deletes a semaphore's counter and notifies the waiters.
-- KEYS: semaphore, request
-- ARGV: requestMs:integer, channel:string, publish:string
-- RETURNS 1: deleted
-- RETURNS 2: unannounced
-- RETURNS 0: missing
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: delete-counter
local status = deleteCounter(KEYS[1], KEYS[2], ARGV[1])
if status then
  return status
end
return type(redis.pcall(ARGV[3], ARGV[2], '0')) == 'table' and 2 or 1
