-- The first reader whose hold has not expired, or nil. A waiting writer detects progress by a change of the holder, and the
-- field of a dead reader stays as long as other readers keep the hash alive.
local function liveReader(lock)
  local base = string.find(lock, '{', 1, true) and lock or '{' .. lock .. '}'
  local cursor = '0'
  repeat
    local page = redis.call('hscan', lock, cursor, 'count', '64')
    cursor = page[1]
    for i = 1, #page[2], 2 do
      -- Refused while the slot moves.
      if redis.pcall('exists', base .. ':' .. page[2][i] .. ':rwlock_timeout:1') == 1 then
        return page[2][i]
      end
    end
  until cursor == '0'
end
