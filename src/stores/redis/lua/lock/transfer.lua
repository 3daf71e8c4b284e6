-- Moves a held lock to an owner of another process, with a new TTL. Safe to retry.
-- KEYS: lock, tombstone, nextTombstone
-- ARGV: owner:string, nextOwner:string, leaseMs:integer, tombstoneMs:integer, channel:string, publish:string
-- RETURNS 1: granted
-- RETURNS 0: gone
-- RETURNS -1: taken
-- RETURNS -2: dead
-- INCLUDE: tombstone
-- INCLUDE: transfer
local refusal = refuseTransfer()
if refusal then
  return refusal
end
transfer()
return 1
