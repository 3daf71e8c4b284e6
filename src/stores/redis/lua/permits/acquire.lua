-- Acquires leased permits with ids chosen by the caller, either all or none. Safe to retry after a lost reply.
-- KEYS: counter, leases, tombstone, reservation, option
-- ARGV: channel:string, publish:string, nowMs:integer, leaseMs:integer, total:integer, waitedMs:integer, ids:string...
-- RETURNS 1: granted left:string total:string ttlMs:integer overriddenBy:string
-- RETURNS 0: busy available:string total:string ttlMs:integer overriddenBy:string
-- RETURNS -2: dead
-- RETURNS -3: wrongType
-- RETURNS -4: uninitialised
-- RETURNS -5: reserved
-- INCLUDE: bless
-- INCLUDE: reservation
-- INCLUDE: permits/values
-- INCLUDE: parse-integer
-- INCLUDE: permits/counter
-- INCLUDE: permits/ids
-- INCLUDE: permits/expiry
-- INCLUDE: permits/entries
-- INCLUDE: permits/option
-- INCLUDE: permits/apply-option
-- BATCH: 32
local counter, leases, optionKey, option = KEYS[1], KEYS[2], KEYS[5], tonumber(ARGV[5])
local earlierNowMs, laterNowMs = clockBounds(tonumber(ARGV[3]))
local available, ids, toPublish = readAvailable(counter), idsFromArgs(ARGV, 7), nil
local requested, expiresAtMs = #ids, math.min(laterNowMs + ARGV[4], NO_EXPIRY_MS)
local record = option >= 0 and redis.call('get', optionKey)
local mayGrantOne = requested == 1 and available and available > 0 and redis.call('exists', KEYS[3], KEYS[4]) == 0
  and (option < 0 or record == ARGV[5] or record == MARK)
local granted = mayGrantOne
  and grantOne(counter, leases, optionKey, available, ids[1], earlierNowMs, expiresAtMs, record == MARK and MARK or '')
if granted or available == nil then
  return granted or -3
end
local held, zaddArgs = leaseEntries(leases, ids, expiresAtMs)
if #held == requested then
  redis.call('zadd', leases, 0, ids[1], unpack(zaddArgs)) -- Changes a score, so that a WAIT covers this duplicate.
  bless(counter)
  bless(leases)
  local total = (available or 0) + redis.call('zcard', leases)
  return countsReply(1, available or 0, total, 0, available and overriderOf(record, total, option) or '')
end
if redis.call('exists', KEYS[3]) == 1 then
  return -2
end
if option >= 0 then
  local before = available
  available, record = applyOption(counter, leases, optionKey, record, available, option)
  toPublish = (not before or available > before) and available
elseif not available then
  return -4
end
-- Return expired permits to the counter. A retry also returns the permits left from its earlier attempt.
local limit = math.max(requested, math.min(requested - available, 1000))
for _, stale in ipairs({held, expiredIds(leases, earlierNowMs, limit)}) do
  local afterReclaim = reclaim(counter, leases, stale, available)
  available, toPublish = afterReclaim or available, afterReclaim or toPublish
end
local total = available + redis.call('zcard', leases)
local overriddenBy = overriderOf(record, total, option)
local reply = available < requested and countsReply(0, available, total, msUntilNextExpiry(leases, earlierNowMs), overriddenBy)
if not reply and mustYield(redis.call('get', KEYS[4]), ARGV[6], available - requested, redis.call('zcard', leases) == 0) then
  reply = -5
end
if reply then
  renewCap(counter, optionKey, record, total, option)
else
  available = redis.call('decrby', counter, requested)
  redis.call('zadd', leases, unpack(zaddArgs))
  alignExpiry(counter, leases, optionKey)
  bless(counter)
  bless(leases)
  reply = countsReply(1, available, total, available > 0 and 0 or msUntilNextExpiry(leases, earlierNowMs), overriddenBy)
end
if toPublish and toPublish > 0 then
  publishPermits(ARGV[2], ARGV[1], toPublish)
end
return reply
