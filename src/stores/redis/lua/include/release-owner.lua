-- Removes an owner from a lock's hash. If keepMs > 0, the lock stays held for that long (the remainder of a minimum
-- hold). Returns two flags, each 1 or 0: whether the owner was found, and whether this call released it.
-- Include unbless and has-data first.
local function releaseOwner(lock, owner, keepMs)
  unblessIfOverwritten(lock)
  if keepMs > 0 and hasData(lock) then
    keepMs = 0
  end
  -- For the rest of the minimum hold time, a placeholder field replaces the owner's field. A delayed renewal
  -- or duplicate release by the owner therefore cannot extend that time.
  local suffix = ':0'
  if keepMs > 0 and redis.call('hexists', lock, owner) == 1 then
    -- Write the placeholder field before removing the owner's field. Removing the last field would delete the
    -- key, and during slot migration a deleted key cannot be recreated on the same node.
    -- The HDEL of an empty field name changes nothing. It lets the script run on a server that is out of
    -- memory, which accepts all of a script's writes once it has accepted the first.
    redis.call('hdel', lock, '')
    redis.call('hset', lock, owner .. suffix, 1)
  end
  -- HDEL deletes the key along with its last field, and is allowed when the server is out of memory.
  local found = redis.call('hdel', lock, owner)
  if keepMs == 0 then
    found = found == 1 and 1 or redis.call('hdel', lock, owner .. suffix)
    return found, found
  elseif found == 0 then
    return redis.call('hexists', lock, owner .. suffix), 0
  end
  redis.call('pexpire', lock, keepMs)
  return 1, 1
end
