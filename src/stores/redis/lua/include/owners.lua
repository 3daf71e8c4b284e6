-- Whether a field can be an owner: a client's UUID and a number, which Redisson may draw below 0; `:write` for a writer;
-- and the id of a transaction of Redisson, or what stands for the rest of a minimum hold.
local function isOwner(field)
  local suffix = string.match(field, '^%x+%-%x+%-%x+%-%x+%-%x+:%-?%d+(.*)$')
  suffix = suffix and string.gsub(suffix, '^:write', '')
  return suffix and (suffix == '' or string.find(suffix, '^:%x+$'))
end

-- The first owner among fields and their values, and whether one of them is neither an owner nor the mode.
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

-- The first holder of a lock's hash, or nil when a field is not an owner: then the hash is somebody's data, or, where
-- there is a mode, another kind of lock (`moded`: one that has it). A look at the first fields tells, so a huge hash
-- costs no more. Where many have left, a page of the scan may be empty, which tells nothing.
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
