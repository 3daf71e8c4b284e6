-- Joins or leaves the queue of a lock. The stored value has one '<waiter>:<waitedMs>' for each waiter, the longest wait
-- first. The waits are those of the last write. The ACL rules do not allow TIME, so the key's TTL tells the time since.
-- `stored` is the value, false if there is none, or the error of reading it. The callback `write` stores a new value.
local function updateQueue(stored, write)
  local waiter, action, waitedMs = ARGV[1], ARGV[2], tonumber(ARGV[3])
  local elapsedMs = math.max(0, tonumber(ARGV[4]) - redis.call('pttl', KEYS[1]))
  local entries, index = {}, nil
  -- The frontier (%f) keeps the search linear in a damaged value.
  for id, waited in string.gmatch(type(stored) == 'string' and stored or '', '%f[%x](%x+):(%d+)') do
    entries[#entries + 1] = {id = id, waitedMs = tonumber(waited) + elapsedMs}
    index = id == waiter and #entries or index
  end
  if action == 'join' then
    if not index then
      index = #entries + 1
      while index > 1 and entries[index - 1].waitedMs < waitedMs do
        index = index - 1
      end
      table.insert(entries, index, {id = waiter, waitedMs = waitedMs})
    end
  elseif index then
    for i = index, action == 'skip' and 1 or index, -1 do
      table.remove(entries, i)
    end
  else
    redis.pcall(ARGV[6], ARGV[5], '1')
    return 0
  end

  local texts = {}
  for i, entry in ipairs(entries) do
    texts[i] = string.format('%s:%.0f', entry.id, entry.waitedMs)
  end
  -- DEL clears a key of another type, and lets a server that is out of memory accept the script's later writes.
  redis.call('del', KEYS[1])
  if entries[1] then
    write(table.concat(texts, ' '))
  end
  if action == 'join' then
    return {1, index - 1, entries[1].id}
  end
  if index == 1 and entries[1] then
    redis.pcall(ARGV[6], ARGV[5] .. ':' .. entries[1].id, '0')
  elseif index > 1 and action == 'skip' then
    redis.pcall(ARGV[6], ARGV[5], '1')
  end
  return 0
end
