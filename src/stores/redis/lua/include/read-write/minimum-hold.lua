-- Leaves what remains of a reader's minimum hold, under a name that no late renewal raises and no late copy of the release
-- finds again. While the slot moves no key can be made for that: then it stands under the reader's own name.
local function keepMinimumHold(lock, owner, minHoldField, keepMs)
  -- HDEL is a write that a full server allows; after it a script may go on to others.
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
