// The re-entrant lock's Lua scripts from the first release. Comparing against this fixed baseline shows
// whether the current scripts have become slower.
export const ACQUIRE = `local function isOwner(field)
local rest = string.match(field, '^%x+%-%x+%-%x+%-%x+%-%x+:%d+(.*)$')
return rest and (rest == '' or rest == ':write' or string.find(rest, '^:%x+$'))
end
local function firstOwner(lock, moded)
if not moded and redis.call('hexists', lock, 'mode') == 1 then
return nil
end
local found
local fields = redis.call('hscan', lock, '0', 'count', '64')[2]
for i = 1, #fields, 2 do
local field = fields[i]
if isOwner(field) then
found = found or field
elseif field ~= 'mode' then
return nil
end
end
return found
end
local lock, owner = KEYS[1], ARGV[1]
local count, leaseMs = tonumber(ARGV[2]), tonumber(ARGV[3])
if count == 1 and redis.call('exists', lock, KEYS[2]) == 0 then
redis.call('hset', lock, owner, 1)
redis.call('pexpire', lock, ARGV[3])
return 1
end
local held = redis.call('hget', lock, owner)
if held then
if redis.call('pttl', lock) < leaseMs then
redis.call('pexpire', lock, ARGV[3])
end
if tonumber(held) < count then
redis.call('hset', lock, owner, ARGV[2])
end
return 1
end
if count > 1 then
return -1
end
if redis.call('exists', KEYS[2]) == 1 then
return -2
end
local holder = firstOwner(lock)
if not holder then
return -3
end
return {0, redis.call('pttl', lock), holder}`

export const RELEASE = `local lock, owner = KEYS[1], ARGV[1]
local keepMs = tonumber(ARGV[4])
local rest = owner .. ':0'
local found = redis.call('hdel', lock, owner)
local told = found
if keepMs > 0 and found == 1 then
redis.call('hset', lock, rest, 1)
redis.call('pexpire', lock, ARGV[4])
elseif keepMs > 0 then
found = redis.call('hexists', lock, rest)
elseif found == 0 then
found = redis.call('hdel', lock, rest)
told = found
end
if ARGV[5] ~= '0' then
redis.call('del', KEYS[2])
redis.call('set', KEYS[2], '1', 'px', ARGV[5])
end
if found == 0 then
return redis.call('exists', lock) == 1 and -1 or 0
end
if told == 1 then
local published = redis.pcall(ARGV[3], ARGV[2], '0')
if type(published) == 'table' then
return 2
end
end
return 1`
