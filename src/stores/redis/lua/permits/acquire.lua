-- Takes permits under the ids that the caller chose, all or none, or repeats an attempt whose reply was lost.
-- KEYS: count, leases, tombstone, reservation
-- ARGV: channel:string, publish:string, nowMs:integer, leaseMs:integer, total:integer, waitedMs:integer, ids:string...
-- RETURNS 1: granted left:string total:string ttlMs:integer
-- RETURNS 0: busy available:string total:string ttlMs:integer
-- RETURNS -2: dead
-- RETURNS -3: foreign
-- RETURNS -4: uninitialised
-- RETURNS -5: reserved
-- INCLUDE: reservation
-- INCLUDE: permits/values
-- INCLUDE: whole
-- INCLUDE: permits/count
-- INCLUDE: permits/ids
-- INCLUDE: permits/expiry
-- INCLUDE: permits/entries
local count, leases = KEYS[1], KEYS[2]
local pastMs, aheadMs = times(tonumber(ARGV[3]))
local available = read(count)
local wanted, told = #ARGV - 6, nil
local held, words = entriesFor(leases, rawIds(7), math.min(aheadMs + tonumber(ARGV[4]), ENDLESS_MS))
if available == nil then
  return -3
end
if #held == wanted then
  redis.call('zadd', leases, unpack(words))
  return granted(leases, available or 0, 0)
end
if redis.call('exists', KEYS[3]) == 1 then
  return -2
end
if not available then
  if ARGV[5] == '-1' then
    return -4
  end
  -- Permits that are out count, even if somebody removed the number meanwhile.
  available = ARGV[5] - redis.call('zcard', leases)
  redis.call('set', count, available)
  told = available
end
-- What is left of an attempt that has expired in part goes back, too.
local most = math.max(wanted, math.min(wanted - available, 1000))
for _, ids in ipairs({held, expired(leases, pastMs, most)}) do
  local now = takeBack(count, leases, ids, available)
  available, told = now or available, now or told
end
local reply = available < wanted and busy(leases, available, pastMs)
local reservation = not reply and redis.call('get', KEYS[4])
if reservation and isHeldBack(reservation, ARGV[6], available - wanted, redis.call('zcard', leases) == 0) then
  reply = -5
elseif not reply then
  available = redis.call('decrby', count, wanted)
  redis.call('zadd', leases, unpack(words))
  liveAsLong(count, leases)
  reply = granted(leases, available, available > 0 and 0 or nextMs(leases, pastMs))
end
if told and told > 0 then
  announce(ARGV[2], ARGV[1], told)
end
return reply
