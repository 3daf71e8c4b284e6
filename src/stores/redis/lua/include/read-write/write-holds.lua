-- Writes the keys of a reader's first and newest hold. Their TTLs are never shortened while it holds the lock.
local function writeHolds(lock, owner, count, held, lease)
  local leaseMs = tonumber(lease)
  for _, i in ipairs(count > 1 and {1, count} or {1}) do
    -- While the slot moves no key can be made for an inner hold; the outer one's lasts as long.
    local try = i == 1 and redis.call or redis.pcall
    -- What is left of an owner's former hold says nothing about a new one.
    local remainingMs = held and try('pttl', holdKey(lock, owner, i))
    if type(remainingMs) ~= 'number' or remainingMs < leaseMs then
      try('set', holdKey(lock, owner, i), '1', 'px', lease)
    end
  end
end
