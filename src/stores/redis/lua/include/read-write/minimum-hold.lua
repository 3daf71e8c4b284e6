-- Keeps a released read lock held for keepMs under the field minHoldField, so that a delayed renewal or duplicate
-- release cannot extend it. During slot migration the new hold key cannot be created, so the owner's own field is kept
-- instead, and the function returns false.
local function keepMinimumHold(lock, owner, minHoldField, keepMs)
  -- Run HDEL first: a server that is out of memory accepts HDEL, and then accepts all later writes in the script.
  redis.call('hdel', lock, owner)
  local keptField = minHoldField
  if redis.pcall('set', holdKey(lock, minHoldField, 1), '1', 'px', keepMs).err then
    keptField = owner
    redis.pcall('pexpire', holdKey(lock, owner, 1), keepMs)
  end
  redis.call('hset', lock, keptField, '1')
  if redis.call('pttl', lock) < keepMs then
    redis.call('pexpire', lock, keepMs)
  end
  return keptField == minHoldField
end
