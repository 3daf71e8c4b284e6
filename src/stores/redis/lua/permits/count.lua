-- Returns the numbers of available and held permits, and reclaims expired ones.
-- KEYS: counter, leases, option
-- ARGV: channel:string, publish:string, nowMs:integer
-- RETURNS 1: counted available:string acquired:integer source:string
-- RETURNS 0: uninitialised acquired:integer
-- RETURNS -3: wrongType
-- INCLUDE: permits/values
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
-- INCLUDE: permits/expiry
-- INCLUDE: permits/option
local counter, leases = KEYS[1], KEYS[2]
local earlierNowMs = clockBounds(tonumber(ARGV[3]))
local available = readAvailable(counter)
if available == nil then
  return -3
end
local acquired = redis.call('zcount', leases, '(' .. string.format('%.0f', earlierNowMs), '+inf')
if not available then
  return {0, acquired}
end
local record = redis.call('get', KEYS[3])
local source = record == MARK and MARK or followedOption(record, available + redis.call('zcard', leases)) and 'option' or 'other'
-- Each call reclaims at most 1,000 permits. The remaining expired permits are still counted as available.
local afterReclaim = reclaim(counter, leases, expiredIds(leases, earlierNowMs, 1000), available)
available = math.min((afterReclaim or available) + redis.call('zcount', leases, '-inf', earlierNowMs), MAX_SAFE_INTEGER)
if afterReclaim and afterReclaim > 0 then
  publishPermits(ARGV[2], ARGV[1], afterReclaim)
end
return {1, formatInteger(available), acquired, source}
