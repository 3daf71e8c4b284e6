-- The ids that are already out, and the arguments of ZADD for all ids. An expiry is never brought forward.
local function entriesFor(leases, ids, untilMs)
  local held, words = {}, {}
  for i, id in ipairs(ids) do
    local score = redis.call('zscore', leases, id)
    held[#held + 1] = score and id or nil
    words[2 * i - 1] = math.max(untilMs, tonumber(score or 0))
    words[2 * i] = id
  end
  return held, words
end
