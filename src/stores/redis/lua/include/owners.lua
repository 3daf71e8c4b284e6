-- Whether a hash field is an owner id. An owner id has the form `<client UUID>:<number>`, where the number
-- may be negative in Redisson. It may be followed by `:write`. It may end with a Redisson transaction id, or
-- with the suffix that marks a lock kept for its minimum hold time.
local function isOwner(field)
  local suffix = string.match(field, '^%x+%-%x+%-%x+%-%x+%-%x+:%-?%d+(.*)$')
  suffix = suffix and string.gsub(suffix, '^:write', '')
  return suffix and (suffix == '' or string.find(suffix, '^:%x+$'))
end

-- Searches the alternating fields and values of a lock's hash. Returns the first owner id, and a flag that is
-- true if the hash is unrelated data. Any field other than an owner id or 'mode' marks it as unrelated.
local function findOwner(fields)
  local found
  for i = 1, #fields, 2 do
    local field = fields[i]
    if isOwner(field) then
      found = found or field
    elseif field ~= 'mode' then
      return nil, true
    end
  end
  return found, false
end

-- Returns the first holder in a lock's hash. Returns nil if the hash is unrelated data, or if it is a read/write lock
-- (it has a 'mode' field) and allowMode is not set. Only the first page with an owner is checked, so the cost does not
-- grow with the size of the hash. HSCAN may return empty pages after many deletions, hence the loop.
local function firstOwner(lock, allowMode)
  if not allowMode and redis.call('hexists', lock, 'mode') == 1 then
    return nil
  end
  local cursor, found, unrelated = '0', nil, false
  repeat
    local page = redis.call('hscan', lock, cursor, 'count', '64')
    cursor = page[1]
    found, unrelated = findOwner(page[2])
  until found or unrelated or cursor == '0'
  return found
end
