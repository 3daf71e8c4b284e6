-- A SET by the application keeps the lock's blessing, but not its TTL. Include bless first.
local function unblessIfOverwritten(lock)
  if isBlessing and redis.pcall('pttl', lock) == -1 then
    bless(lock, 'clear')
  end
end
