-- Moves a held lock to an owner of another process, with a new TTL and a new fencing token. Safe to retry.
-- KEYS: lock, tombstone, nextTombstone, token
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, tombstoneMs:integer, channel:string, publish:string, fencingTokens:string
-- RETURNS 1: granted token:string
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- RETURNS -4: badToken
-- INCLUDE: tombstone
-- INCLUDE: transfer
-- INCLUDE: parse-token
-- INCLUDE: last-token
-- INCLUDE: issue-token
local refusal = refuseTransfer()
if refusal then
  return refusal
end
local token = issueToken(KEYS[4], ARGV[7])
if not token then
  return -4
end
transfer()
return {1, token}
