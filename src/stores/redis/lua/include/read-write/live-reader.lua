-- Returns the first reader whose hold has not expired, or nil. A waiting writer detects progress by a change of holder,
-- and a dead reader's field remains for as long as other readers keep the hash alive.
local function liveReader(lock)
  local base = string.find(lock, '{', 1, true) and lock or '{' .. lock .. '}'
  local cursor = '0'
  repeat
    local page = redis.call('hscan', lock, cursor, 'count', '64')
    cursor = page[1]
    for i = 1, #page[2], 2 do
      -- During slot migration the server may refuse this key, hence pcall.
      if redis.pcall('exists', base .. ':' .. page[2][i] .. ':rwlock_timeout:1') == 1 then
        return page[2][i]
      end
    end
  until cursor == '0'
end
