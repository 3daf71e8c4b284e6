-- Deletes a counter at most once per request; a duplicate gets the original result. Returns a status code, or nil if
-- this call deleted the counter and the calling script must notify the waiters.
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
  -- Run DEL first: a server that is out of memory accepts DEL, and then accepts all later writes in the script.
  redis.call('del', key)
  redis.call('set', request, value and 'deleted' or 'missing', 'px', requestMs)
  return not value and 0 or nil
end
