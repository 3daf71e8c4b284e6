-- Returns how far the stored tick is ahead of the server's clock, or 0 if it is not.
-- KEYS: tick
-- ARGV:
-- RETURNS 1: known aheadMs:integer
-- INCLUDE: last-tick
local time = redis.call('time')
local aheadMs = tonumber(lastTick(KEYS[1]) or 0) - (time[1] * 1000 + math.floor(time[2] / 1000))
return {1, math.max(0, aheadMs)}
