-- Records a tick as started, unless it or a later tick has started, or it is too far ahead of the server's clock.
-- KEYS: tick
-- ARGV: atMs:integer, owner:string, toleranceMs:integer
-- RETURNS 1: granted
-- RETURNS 0: taken
-- RETURNS 2: ahead aheadMs:integer
-- RETURNS -3: wrongType
-- INCLUDE: last-tick
local at = tonumber(ARGV[1])
local last, owner = lastTick(KEYS[1])
if last == false then
  return -3
end
if last and at <= tonumber(last) then
  if at < tonumber(last) or owner ~= ARGV[2] then
    return 0
  end
else
  local time = redis.call('time')
  local aheadMs = at - (time[1] * 1000 + math.floor(time[2] / 1000))
  if aheadMs > tonumber(ARGV[3]) then
    return {2, aheadMs}
  end
end
-- A repeated request writes again, so that the WAIT that follows it covers the record.
redis.call('set', KEYS[1], ARGV[1] .. ' ' .. ARGV[2])
return 1
