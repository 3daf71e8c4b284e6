-- Sets the total number of permits, including those that are held. If `permits` is -1, the number stays as it is.
-- If `follows` is 1, the total then follows the callers' option.
-- KEYS: counter, leases, request, option
-- ARGV: channel:string, publish:string, permits:integer, recordTtlMs:integer, follows:integer
-- RETURNS 1: set
-- RETURNS 2: unannounced
-- RETURNS -3: wrongType
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
-- INCLUDE: permits/option
local counter, request = KEYS[1], KEYS[3]
local available = readAvailable(counter)
if available == nil then
  return -3
end
-- A delayed duplicate must not overwrite a later change.
if redis.call('exists', request) == 1 then
  return 1
end
local heldCount, follows = redis.call('zcard', KEYS[2]), ARGV[5] == '1'
local newAvailable = ARGV[3] == '-1' and available or ARGV[3] - heldCount
redis.call('set', request, 'set', 'px', ARGV[4])
if ARGV[3] == '-1' and not available then
  return 1
end
setAvailable(counter, available, newAvailable)
local total = newAvailable + heldCount
writeRecord(counter, KEYS[4], follows and formatInteger(total) or MARK)
local published = available == newAvailable and not follows or publishPermits(ARGV[2], ARGV[1], total)
return published and 1 or 2
