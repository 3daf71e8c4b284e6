-- Moves a held lock to an owner of another process, with a new TTL and, if issuesToken is 1, a new fencing token.
-- Notifies the waiters, which sleep for the TTL that they last saw. Safe to retry.
-- KEYS: lock, tombstone, nextTombstone, token
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, tombstoneMs:integer, issuesToken:integer, channel:string, publish:string
-- RETURNS 1: granted token:string
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- RETURNS -4: badToken
-- INCLUDE: tombstone
-- INCLUDE: parse-token
-- INCLUDE: last-token
local lock, owner, nextOwner = KEYS[1], ARGV[1], ARGV[2]
local isDuplicate = redis.call('hexists', lock, nextOwner) == 1
if not isDuplicate and redis.call('exists', KEYS[3]) == 1 then
  return -2
end
if not isDuplicate and redis.call('hexists', lock, owner) == 0 then
  writeTombstone(KEYS[2], ARGV[4])
  return redis.call('exists', lock) == 1 and -1 or 0
end
local token = 0
if ARGV[5] == '1' then
  local last = lastToken(KEYS[4])
  if not last or last == 9007199254740991 then
    return -4
  end
  -- INCR is the first write, so a server that is out of memory rejects the script before anything has changed.
  token = redis.call('incr', KEYS[4])
end
writeTombstone(KEYS[2], ARGV[4])
if not isDuplicate then
  -- Run HDEL first: a server that is out of memory accepts HDEL, and then accepts all later writes in the script.
  redis.call('hdel', lock, owner)
  redis.call('hset', lock, nextOwner, 1)
  redis.call('pexpire', lock, ARGV[3])
  redis.pcall(ARGV[7], ARGV[6], '0')
elseif redis.call('pttl', lock) < tonumber(ARGV[3]) then
  redis.call('pexpire', lock, ARGV[3])
end
-- Return the token as a string, because some clients round integers near 2^53.
return {1, string.format('%.0f', token)}
