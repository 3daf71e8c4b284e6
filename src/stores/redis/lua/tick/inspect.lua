-- Returns the last tick of a job, and the owner that ran it.
-- KEYS: tick
-- ARGV:
-- RETURNS 1: known atMs:string owner:string
-- RETURNS 0: none
-- RETURNS -3: foreign
-- INCLUDE: last-tick
local last, owner = lastTick(KEYS[1])
if last then
  return {1, last, owner}
end
return last == nil and 0 or -3
