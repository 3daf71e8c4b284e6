-- Removes a number for a request, once: a copy of the request gets the same answer. Without an answer it is removed just now,
-- and others are to be told.
local function deleteCounter(key, request, requestMs)
  local record = redis.call('get', request)
  if record == 'deleted' then
    return 1
  end
  if record then
    return record == 'missing' and 0 or -2
  end
  local value = redis.call('get', key)
  if value and not parseInteger(value) then
    return -3
  end
  -- A full server allows DEL, and after a first write the script may go on to SET.
  redis.call('del', key)
  redis.call('set', request, value and 'deleted' or 'missing', 'px', requestMs)
  return not value and 0 or nil
end
