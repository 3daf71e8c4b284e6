-- Returns the first reader whose lease has not expired, or nil. An expired reader stays in the lock's hash
-- while other readers hold the lock. It must not be reported as the holder, because a waiting writer relies
-- on a change of the reported holder to see that readers are releasing the lock.
local function liveReader(lock)
  local base = string.find(lock, '{', 1, true) and lock or '{' .. lock .. '}'
  local cursor = '0'
  repeat
    local page = redis.call('hscan', lock, cursor, 'count', '64')
    cursor = page[1]
    for i = 1, #page[2], 2 do
      -- Use pcall, because during slot migration the server may refuse access to the reader's lease key.
      if redis.pcall('exists', base .. ':' .. page[2][i] .. ':rwlock_timeout:1') == 1 then
        return page[2][i]
      end
    end
  until cursor == '0'
end
