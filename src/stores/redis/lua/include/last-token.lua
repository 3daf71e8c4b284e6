-- Returns the highest token issued so far (0 if the key is missing), or nil if the key does not hold a valid token.
local function lastToken(key)
  local value = redis.pcall('get', key) or '0'
  if type(value) == 'table' and string.find(value.err, 'WRONGTYPE', 1, true) then
    return nil
  elseif type(value) == 'table' then
    -- An error such as NOPERM says nothing about the stored value. Repeat GET without pcall to raise it.
    value = redis.call('get', key)
  end
  return parseToken(value)
end
