-- Computes fingerprints of Redis values of any type, so that a watch can detect changes.

local countCommands = {list = 'llen', set = 'scard', zset = 'zcard', hash = 'hlen', stream = 'xlen'}

local function elementCount(key, kind)
  return countCommands[kind] and redis.call(countCommands[kind], key) or 0
end

-- Estimates the size of a value in bytes without reading it.
local function estimateBytes(key, kind)
  if kind == 'string' then
    return redis.call('strlen', key)
  end
  local usage = redis.pcall('memory', 'usage', key, 'samples', 5)
  return type(usage) == 'number' and usage or elementCount(key, kind) * 64
end

local function fullFingerprint(key, kind)
  if kind == 'string' then
    return redis.sha1hex(redis.call('get', key))
  end
  -- Drop the last ten bytes of the dump (RDB version and checksum), which depend on the server's version.
  return redis.sha1hex(string.sub(redis.call('dump', key), 1, -11))
end

-- Fingerprints a large value from its length and, where the type is ordered, its first and last elements.
local function sampledFingerprint(key, kind)
  local parts = {tostring(elementCount(key, kind))}
  if kind == 'string' then
    parts = {tostring(estimateBytes(key, kind)), redis.call('getrange', key, 0, 1023), redis.call('getrange', key, -1024, -1)}
  elseif kind == 'list' then
    parts[2], parts[3] = redis.call('lindex', key, 0), redis.call('lindex', key, -1)
  elseif kind == 'zset' then
    local first, last = redis.call('zrange', key, 0, 0, 'withscores'), redis.call('zrange', key, -1, -1, 'withscores')
    parts[2], parts[3] = table.concat(first, ' '), table.concat(last, ' ')
  elseif kind == 'stream' then
    local info = redis.call('xinfo', 'stream', key)
    for i = 1, #info, 2 do
      if info[i] == 'last-generated-id' or info[i] == 'entries-added' or info[i] == 'max-deleted-entry-id' then
        parts[#parts + 1] = tostring(info[i + 1])
      end
    end
  elseif not countCommands[kind] then
    parts[2] = tostring(estimateBytes(key, kind))
  end
  return redis.sha1hex(table.concat(parts, ' '))
end
