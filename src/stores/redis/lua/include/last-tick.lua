-- Returns the time and owner of the stored tick as strings, nil if the key is missing, or false for unrelated data.
local function lastTick(key)
  local record = redis.call('get', key)
  if not record then
    return nil
  end
  local at, owner = string.match(record, '^(%d+) (%S+)$')
  return at ~= nil and #at <= 16 and at, owner
end
