-- Returns five strings per key: its type, its fingerprint, '1' if the fingerprint covers the whole value, its TTL, and a memo.
-- Stops after reading budgetBytes so as not to block the server, so the reply may cover only the first keys.
-- KEYS: keys...
-- ARGV: exactBytes:integer, budgetBytes:integer, memos:string...
-- RETURNS: values:string...
-- INCLUDE: fingerprint
local exactBytes, budgetBytes = tonumber(ARGV[1]), tonumber(ARGV[2])

-- Redis reads only whole elements, so a sample can be costly. For each MiB that it has read, the sample is reused once, unless
-- the value's count or size changes. The memo has the reuses left, that outline, and the fingerprint.
local function sample(key, kind, size, memo)
  local outline = string.format('%s:%d:%.0f', kind, elementCount(key, kind), size)
  local reuses, lastOutline, fingerprint = string.match(memo, '^(%d+) (%S+) (%S+)$')
  local readBytes = 0
  if lastOutline == outline then
    reuses = tonumber(reuses) - 1
  else
    fingerprint, readBytes = sampledFingerprint(key, kind)
    reuses = math.floor(readBytes / 1048576)
  end
  return fingerprint, readBytes, reuses > 0 and table.concat({reuses, outline, fingerprint}, ' ') or ''
end

local values = {}
for i, key in ipairs(KEYS) do
  local kind = redis.call('type', key).ok
  local fingerprint, exact, memo = '', '1', ''
  if kind ~= 'none' then
    local size, readBytes = estimateBytes(key, kind), 0
    if kind ~= 'stream' and size <= exactBytes then
      fingerprint, readBytes = fullFingerprint(key, kind)
      -- The estimate can miss a large element, and a dump is compressed.
      readBytes = math.max(readBytes, size)
    else
      fingerprint, readBytes, memo = sample(key, kind, size, ARGV[2 + i] or '')
      exact = '0'
    end
    budgetBytes = budgetBytes - readBytes
  end
  values[#values + 1] = kind
  values[#values + 1] = fingerprint
  values[#values + 1] = exact
  values[#values + 1] = string.format('%.0f', redis.call('pttl', key))
  values[#values + 1] = memo
  if budgetBytes <= 0 then
    break
  end
end
return values
