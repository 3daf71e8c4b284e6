-- The steps of a transfer. They use the KEYS and ARGV of lock/transfer.lua. Include tombstone first.
local lock, owner, nextOwner = KEYS[1], ARGV[1], ARGV[2]
local isDuplicate = redis.call('hexists', lock, nextOwner) == 1

-- Returns the reply if the transfer must not take place, or nil.
local function refuseTransfer()
  if isDuplicate then
    return nil
  elseif redis.call('exists', KEYS[3]) == 1 then
    return -2
  elseif redis.call('hexists', lock, owner) == 0 then
    writeTombstone(KEYS[2], ARGV[4])
    return redis.call('exists', lock) == 1 and -1 or 0
  end
end

-- Replaces the owner, and notifies the waiters, which sleep for the TTL that they last saw.
local function transfer()
  writeTombstone(KEYS[2], ARGV[4])
  if not isDuplicate then
    -- Run HDEL first: a server that is out of memory accepts HDEL, and then accepts all later writes in the script.
    redis.call('hdel', lock, '')
    -- Removing the owner first would delete the key, and its blessing with it.
    redis.call('hset', lock, nextOwner, 1)
    redis.call('hdel', lock, owner)
    redis.call('pexpire', lock, ARGV[3])
    redis.pcall(ARGV[6], ARGV[5], '0')
  elseif redis.call('pttl', lock) <= tonumber(ARGV[3]) then
    redis.call('pexpire', lock, ARGV[3])
  end
end
