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

-- Returns the first holder in a lock's hash, or nil if the hash is not a lock. A read/write lock (a hash with
-- a 'mode' field) also gives nil unless allowMode is set. To bound the cost, the scan stops at the first
-- HSCAN page that contains an owner. The loop is needed because HSCAN may return empty pages.
-- The second result is true if the scan met unrelated data.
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
  return found, unrelated
end
