-- The queue of a fair lock as Redisson keeps it: a list of owners, and a sorted set with the deadline of each.

-- Makes both agree again after somebody has touched one of them: one place and one deadline for each owner.
local function repairQueue(queue, deadlines)
  if redis.call('llen', queue) == redis.call('zcard', deadlines) then
    return
  end
  local queued = {}
  local owners = redis.call('lrange', queue, 0, -1)
  redis.call('del', queue)
  for _, owner in ipairs(owners) do
    if not queued[owner] and redis.call('zscore', deadlines, owner) then
      queued[owner] = true
      redis.call('rpush', queue, owner)
    end
  end
  for _, owner in ipairs(redis.call('zrange', deadlines, 0, -1)) do
    if not queued[owner] then
      redis.call('zrem', deadlines, owner)
    end
  end
end

-- How long an owner's place is kept. A client whose clock is ahead must not drop others before their time: what is over by
-- its clock has to be over by the server's, too.
local function msUntilDeadline(deadlines, owner, nowMs)
  local deadline = redis.call('zscore', deadlines, owner) or 0
  if deadline - nowMs > 0 then
    return deadline - nowMs
  end
  local time = redis.pcall('time')
  -- Without TIME the client's clock decides alone, as in Redisson. A wrong clock then costs fairness, never exclusion.
  if time.err then
    return deadline - nowMs
  end
  return deadline - math.min(nowMs, time[1] * 1000 + math.floor(time[2] / 1000))
end

-- Drops dead heads, but never the caller, who is alive. Answers the head, how long its place is kept if it is another one,
-- and whether it is new.
local function dropExpiredHeads(queue, deadlines, nowMs, caller)
  local headChanged = false
  while true do
    local head = redis.call('lindex', queue, 0)
    local remainingMs = head and head ~= caller and msUntilDeadline(deadlines, head, nowMs)
    if not remainingMs or remainingMs > 0 then
      return head, remainingMs or 0, headChanged
    end
    redis.call('lpop', queue)
    redis.call('zrem', deadlines, head)
    headChanged = true
  end
end
