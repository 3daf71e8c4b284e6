-- Returns the first reader whose hold has not expired, or nil. Expired readers are skipped because their fields remain
-- while other readers hold the lock, and a waiting writer detects progress only when the reported holder changes.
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
