-- Takes an owner out of a hash, or leaves the lock shut for the rest of its minimum hold. Returns whether the owner was there, and
-- whether this call ended it, each as 1 or 0.
local function releaseOwner(lock, owner, keepMs)
  -- What is left of a minimum hold stands under a name that no late renewal raises and no late copy of this call finds again.
  local suffix = ':0'
  if keepMs > 0 and redis.call('hexists', lock, owner) == 1 then
    -- Before the owner goes, and the key with it: while its slot moves, a key is not made anew where it was.
    -- A full server allows HDEL, and after a first write, even of nothing, the script may go on to HSET.
    redis.call('hdel', lock, '')
    redis.call('hset', lock, owner .. suffix, 1)
  end
  -- HDEL removes the key with its last field, and is a write that a full server allows.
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
