-- Returns the last tick of a job, and the owner that ran it.
-- KEYS: tick
-- ARGV:
-- RETURNS 1: known atMs:string owner:string
-- RETURNS 0: none
-- RETURNS -3: wrongType
-- INCLUDE: last-tick
local last, owner = lastTick(KEYS[1])
-- A user without HDEL could take the job's lock but not release it, and later ticks would be skipped without an
-- error. Raise the denial now.
if redis.acl_check_cmd and not redis.acl_check_cmd('hdel', KEYS[1], '') then
  redis.call('hdel', KEYS[1], '')
end
if last then
  return {1, last, owner}
end
return last == nil and 0 or -3
