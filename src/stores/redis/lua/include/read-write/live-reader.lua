-- Returns the first reader whose lease has not expired, or nil. A waiting writer is given this reader's id,
-- and treats a change of the id as a sign that readers are making progress. Expired readers are skipped
-- because they can stay in the hash indefinitely, which would hide that progress.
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
