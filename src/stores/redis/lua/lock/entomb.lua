-- Leaves a tombstone by itself: while the slot of its lock moves, one script may not name both.
-- KEYS: tombstone
-- ARGV: entombMs:integer
-- RETURNS 1: entombed
local tombstone = KEYS[1]
-- A full server allows PEXPIRE, and after a first write, even of nothing, the script may go on to SET.
redis.call('pexpire', tombstone, ARGV[1])
redis.call('set', tombstone, '1', 'px', ARGV[1])
return 1
