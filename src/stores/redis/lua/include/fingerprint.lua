-- Computes fingerprints of Redis values of any type, so that a watch can detect changes.

local countCommands = {list = 'llen', set = 'scard', zset = 'zcard', hash = 'hlen', stream = 'xlen'}

local function elementCount(key, kind)
  return countCommands[kind] and redis.call(countCommands[kind], key) or 0
end

-- Estimates the size of a value in bytes without reading it, from this many of its elements, or from all for 0.
local function estimateBytes(key, kind, samples)
  if kind == 'string' then
    return redis.call('strlen', key)
  end
  local usage = redis.pcall('memory', 'usage', key, 'samples', samples or 5)
  return type(usage) == 'number' and usage or elementCount(key, kind) * 64
end

-- Returns the fingerprint of a whole value, and the number of bytes that it hashed.
local function fullFingerprint(key, kind)
  -- Drop the last ten bytes of a dump (RDB version and checksum), which depend on the server's version.
  local bytes = kind == 'string' and redis.call('get', key) or string.sub(redis.call('dump', key), 1, -11)
  return redis.sha1hex(bytes), #bytes
end

local function replyBytes(reply)
  if type(reply) ~= 'table' then
    return type(reply) == 'string' and #reply or 0
  end
  local total = 0
  for _, part in ipairs(reply) do
    total = total + replyBytes(part)
  end
  return total
end

-- Fingerprints a large value from its length and, where the type is ordered, its first and last elements. Checkpoints
-- store the result. Also returns the number of bytes read: Redis reads only whole elements.
local function sampledFingerprint(key, kind)
  local parts = {tostring(elementCount(key, kind))}
  local info
  if kind == 'string' then
    parts = {tostring(estimateBytes(key, kind)), redis.call('getrange', key, 0, 1023), redis.call('getrange', key, -1024, -1)}
  elseif kind == 'list' then
    parts[2], parts[3] = redis.call('lindex', key, 0), redis.call('lindex', key, -1)
  elseif kind == 'zset' then
    parts[2], parts[3] = unpack(redis.call('zrange', key, 0, 0, 'withscores'))
    parts[4], parts[5] = unpack(redis.call('zrange', key, -1, -1, 'withscores'))
  elseif kind == 'stream' then
    info = redis.call('xinfo', 'stream', key)
    for i = 1, #info, 2 do
      if info[i] == 'last-generated-id' or info[i] == 'entries-added' or info[i] == 'max-deleted-entry-id' then
        parts[#parts + 1] = tostring(info[i + 1])
      end
    end
  elseif not countCommands[kind] then
    parts[2] = tostring(estimateBytes(key, kind))
  end
  return redis.sha1hex(table.concat(parts, ' ')), replyBytes(info or parts)
end
