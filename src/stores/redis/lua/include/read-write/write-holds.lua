-- Stores a reader's lease. Each hold (the first acquire and every re-entry) has its own key, whose TTL is the
-- lease. This function writes the keys of the first and the newest hold. If the reader already holds the
-- lock, an existing TTL is never shortened.
local function writeHolds(lock, owner, count, held, lease)
  local leaseMs = tonumber(lease)
  for _, i in ipairs(count > 1 and {1, count} or {1}) do
    -- During slot migration the key of a nested hold cannot be created. That is safe, because the key of the first hold
    -- has at least the same TTL.
    local try = i == 1 and redis.call or redis.pcall
    -- If the owner does not hold the lock, an existing key is left over from an earlier hold and is overwritten.
    local remainingMs = held and try('pttl', holdKey(lock, owner, i))
    if type(remainingMs) ~= 'number' or remainingMs < leaseMs then
      try('set', holdKey(lock, owner, i), '1', 'px', lease)
    end
  end
end
