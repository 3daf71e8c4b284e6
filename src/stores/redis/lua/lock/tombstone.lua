-- Writes a tombstone in a separate call. During slot migration, one script cannot access both a lock and its tombstone.
-- KEYS: tombstone
-- ARGV: tombstoneMs:integer
-- RETURNS 1: written
local tombstone = KEYS[1]
-- A server that is out of memory allows PEXPIRE, even on a missing key, and then allows all later writes in the script.
redis.call('pexpire', tombstone, ARGV[1])
redis.call('set', tombstone, '1', 'px', ARGV[1])
return 1
