-- Leaves a tombstone, by which a late copy of an acquire is refused; '0': none is needed.
local function writeTombstone(tombstone, ttlMs)
  if ttlMs ~= '0' then
    -- A full server allows DEL, and after a first write the script may go on to SET.
    redis.call('del', tombstone)
    redis.call('set', tombstone, '1', 'px', ttlMs)
  end
end
