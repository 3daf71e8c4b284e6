-- Writes a tombstone, which makes the acquire scripts reject delayed duplicates. Does nothing if ttlMs is '0'.
local function writeTombstone(tombstone, ttlMs)
  if ttlMs ~= '0' then
    -- Run DEL first: a server that is out of memory accepts DEL, and then accepts all later writes in the script.
    redis.call('del', tombstone)
    redis.call('set', tombstone, '1', 'px', ttlMs)
  end
end
