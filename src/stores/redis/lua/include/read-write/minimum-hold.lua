-- Keeps a released read lock taken for keepMs, the rest of its minimum hold time. The owner's hash field is
-- replaced with the placeholder minHoldField, so that a delayed renewal or duplicate release cannot extend
-- that time. During slot migration the placeholder's lease key cannot be created. The owner's field is then
-- kept instead, and the function returns false.
local function keepMinimumHold(lock, owner, minHoldField, keepMs)
  -- Run HDEL first: a server that is out of memory accepts HDEL, and then accepts all later writes in the script.
  redis.call('hdel', lock, owner)
  local keptField = minHoldField
  if redis.pcall('set', holdKey(lock, minHoldField, 1), '1', 'px', keepMs).err then
    keptField = owner
    redis.pcall('pexpire', holdKey(lock, owner, 1), keepMs)
  end
  bless(holdKey(lock, keptField, 1))
  redis.call('hset', lock, keptField, '1')
  if redis.call('pttl', lock) < keepMs then
    redis.call('pexpire', lock, keepMs)
  end
  return keptField == minHoldField
end
