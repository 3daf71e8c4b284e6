-- Returns six strings per key: its type, its fingerprint, '1' if the fingerprint covers the whole value, its TTL, a memo, and the
-- hash of a whole value that is above exactBytes but within wholeBytes.
-- Stops after reading budgetBytes so as not to block the server, so the reply may cover only the first keys.
-- KEYS: keys...
-- ARGV: exactBytes:integer, wholeBytes:integer, budgetBytes:integer, memos:string...
-- RETURNS: values:string...
-- INCLUDE: fingerprint
local exactBytes, wholeBytes, budgetBytes = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])

local function hashWhole(key, kind, size)
  local hash, readBytes = fullFingerprint(key, kind)
  -- A dump is compressed.
  return hash, math.max(readBytes, size)
end

-- Calls a costly function that hashes a value, and then reuses the hash once for each bytesPerReuse that the function has read,
-- unless the value's outline changes. The memo has the reuses left, the outline, and the hash.
local function hashSparingly(hashOf, key, kind, size, outline, memo, bytesPerReuse)
  local reuses, lastOutline, hash = string.match(memo, '^(%d+) (%S+) (%S+)$')
  local readBytes = 0
  if lastOutline == outline then
    reuses = tonumber(reuses) - 1
  else
    hash, readBytes = hashOf(key, kind, size)
    reuses = math.floor(readBytes / bytesPerReuse)
  end
  return hash, readBytes, reuses > 0 and table.concat({reuses, outline, hash}, ' ') or ''
end

-- Whether the memo has the hash of the whole value, and still applies.
local function reusesWholeHash(key, kind, memo)
  local outline = string.match(memo, '^%d+ (%x+) ')
  return outline and outline == sampledFingerprint(key, kind)
end

local values = {}
for i, key in ipairs(KEYS) do
  local kind = redis.call('type', key).ok
  local fingerprint, exact, memo, wholeHash = '', '1', '', ''
  if kind ~= 'none' then
    local size, readBytes = estimateBytes(key, kind), 0
    -- The estimate can miss a large element, so measure them all before reading them. That costs about as much as
    -- hashing 8 bytes for each.
    if kind ~= 'stream' and kind ~= 'string' and size <= math.max(exactBytes, wholeBytes)
      and (size <= exactBytes or not reusesWholeHash(key, kind, ARGV[3 + i] or '')) then
      size = math.max(size, estimateBytes(key, kind, 0))
      budgetBytes = budgetBytes - 8 * elementCount(key, kind)
    end
    if kind ~= 'stream' and size <= exactBytes then
      fingerprint, readBytes = hashWhole(key, kind, size)
    elseif kind ~= 'stream' and size <= wholeBytes then
      fingerprint, readBytes = sampledFingerprint(key, kind)
      budgetBytes = budgetBytes - readBytes
      wholeHash, readBytes, memo = hashSparingly(hashWhole, key, kind, size, fingerprint, ARGV[3 + i] or '', exactBytes)
      exact = '0'
    else
      -- Redis reads only whole elements, so even a sample can be costly.
      local outline = string.format('%s:%d:%.0f', kind, elementCount(key, kind), size)
      fingerprint, readBytes, memo = hashSparingly(sampledFingerprint, key, kind, size, outline, ARGV[3 + i] or '', 1048576)
      exact = '0'
    end
    budgetBytes = budgetBytes - readBytes
  end
  values[#values + 1] = kind
  values[#values + 1] = fingerprint
  values[#values + 1] = exact
  values[#values + 1] = string.format('%.0f', redis.call('pttl', key))
  values[#values + 1] = memo
  values[#values + 1] = wholeHash
  if budgetBytes <= 0 then
    break
  end
end
return values
