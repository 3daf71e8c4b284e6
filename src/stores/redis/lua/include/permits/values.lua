-- The expiry time that Redisson stores for a permit without a lease.
local NO_EXPIRY_MS = 922337203685477

-- Converts eight hexadecimal digits to four bytes.
local function fromHexWord(digits)
  local word = tonumber(digits, 16)
  local b4, b34, b234 = word % 0x100, word % 0x10000, word % 0x1000000
  return string.char((word - b234) / 0x1000000, (b234 - b34) / 0x10000, (b34 - b4) / 0x100, b4)
end

-- Converts a permit id from the 32 hexadecimal digits that users see to the raw bytes that Redis stores. Converting
-- byte by byte takes more than twice as long.
local function fromHex(hex)
  local w1, w2, w3, w4 = string.match(hex, '(........)(........)(........)(........)')
  return fromHexWord(w1) .. fromHexWord(w2) .. fromHexWord(w3) .. fromHexWord(w4)
end

local cachedServerMs

-- Returns the server's time, which is read only once for all calls of a batch.
local function serverTime()
  if not cachedServerMs then
    local time = redis.call('time')
    cachedServerMs = time[1] * 1000 + math.floor(time[2] / 1000)
  end
  return cachedServerMs
end

-- Compares the client's time with the server's, and returns both: the earlier time, then the later one.
-- Expiry is checked against the earlier time, and new leases start at the later time. Clock skew therefore
-- never makes a permit expire early.
local function clockBounds(clientMs)
  local nowMs = serverTime()
  return math.min(clientMs, nowMs), math.max(clientMs, nowMs)
end
