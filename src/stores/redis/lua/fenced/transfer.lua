-- Moves a held lock to an owner of another process, with a new TTL and a new fencing token. Safe to retry.
-- KEYS: lock, tombstone, nextTombstone, token
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, tombstoneMs:integer, channel:string, publish:string
-- RETURNS 1: granted token:string
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- RETURNS -4: badToken
-- INCLUDE: tombstone
-- INCLUDE: transfer
-- INCLUDE: parse-token
-- INCLUDE: last-token
local refusal = refuseTransfer()
if refusal then
  return refusal
end
local last = lastToken(KEYS[4])
if not last or last == 9007199254740991 then
  return -4
end
-- INCR is the first write, so a server that is out of memory rejects the script before anything has changed.
local token = redis.call('incr', KEYS[4])
transfer()
-- Return the token as a string, because some clients round integers near 2^53.
return {1, string.format('%.0f', token)}
