-- Acquires leased permits with ids chosen by the caller, either all or none. Safe to retry after a lost reply.
-- KEYS: counter, leases, tombstone, reservation
-- ARGV: channel:string, publish:string, nowMs:integer, leaseMs:integer, total:integer, waitedMs:integer, ids:string...
-- RETURNS 1: granted left:string total:string ttlMs:integer
-- RETURNS 0: busy available:string total:string ttlMs:integer
-- RETURNS -2: dead
-- RETURNS -3: foreign
-- RETURNS -4: uninitialised
-- RETURNS -5: reserved
-- INCLUDE: reservation
-- INCLUDE: permits/values
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
-- INCLUDE: permits/ids
-- INCLUDE: permits/expiry
-- INCLUDE: permits/entries
local counter, leases = KEYS[1], KEYS[2]
local earlierNowMs, laterNowMs = clockBounds(tonumber(ARGV[3]))
local available = readAvailable(counter)
local requested, toPublish = #ARGV - 6, nil
local held, zaddArgs = leaseEntries(leases, idsFromArgs(7), math.min(laterNowMs + tonumber(ARGV[4]), NO_EXPIRY_MS))
if available == nil then
  return -3
end
if #held == requested then
  redis.call('zadd', leases, unpack(zaddArgs))
  return grantedReply(leases, available or 0, 0)
end
if redis.call('exists', KEYS[3]) == 1 then
  return -2
end
if not available then
  if ARGV[5] == '-1' then
    return -4
  end
  -- Subtract the permits that are still held, in case the counter was deleted while they were in use.
  available = ARGV[5] - redis.call('zcard', leases)
  redis.call('set', counter, available)
  toPublish = available
end
-- Return expired permits to the counter. A retry also returns the permits left from its earlier attempt.
local limit = math.max(requested, math.min(requested - available, 1000))
for _, ids in ipairs({held, expiredIds(leases, earlierNowMs, limit)}) do
  local afterReclaim = reclaim(counter, leases, ids, available)
  available, toPublish = afterReclaim or available, afterReclaim or toPublish
end
local reply = available < requested and busyReply(leases, available, earlierNowMs)
local reservation = not reply and redis.call('get', KEYS[4])
if reservation and mustYield(reservation, ARGV[6], available - requested, redis.call('zcard', leases) == 0) then
  reply = -5
elseif not reply then
  available = redis.call('decrby', counter, requested)
  redis.call('zadd', leases, unpack(zaddArgs))
  alignExpiry(counter, leases)
  reply = grantedReply(leases, available, available > 0 and 0 or msUntilNextExpiry(leases, earlierNowMs))
end
if toPublish and toPublish > 0 then
  publishPermits(ARGV[2], ARGV[1], toPublish)
end
return reply
