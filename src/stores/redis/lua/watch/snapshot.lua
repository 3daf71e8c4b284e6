-- Returns four strings per key: its type, its fingerprint, '1' if the fingerprint covers the whole value, and its TTL.
-- Stops after reading budgetBytes so as not to block the server, so the reply may cover only the first keys.
-- KEYS: keys...
-- ARGV: exactBytes:integer, budgetBytes:integer
-- RETURNS: values:string...
-- INCLUDE: fingerprint
local exactBytes, budgetBytes = tonumber(ARGV[1]), tonumber(ARGV[2])
local values = {}
for _, key in ipairs(KEYS) do
  local kind = redis.call('type', key).ok
  local fingerprint, exact = '', '1'
  if kind ~= 'none' then
    local size, readBytes = estimateBytes(key, kind), 0
    if kind ~= 'stream' and size <= exactBytes then
      fingerprint, readBytes = fullFingerprint(key, kind)
      -- The estimate can miss a large element, and a dump is compressed.
      readBytes = math.max(readBytes, size)
    else
      fingerprint, readBytes = sampledFingerprint(key, kind, exactBytes)
      exact = '0'
    end
    budgetBytes = budgetBytes - readBytes
  end
  values[#values + 1] = kind
  values[#values + 1] = fingerprint
  values[#values + 1] = exact
  values[#values + 1] = string.format('%.0f', redis.call('pttl', key))
  if budgetBytes <= 0 then
    break
  end
end
return values
