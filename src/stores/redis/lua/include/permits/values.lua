-- The expiry time that Redisson stores for a permit without a lease.
local NO_EXPIRY_MS = 922337203685477

-- Converts a permit id from the hexadecimal form that users see to the raw bytes that Redis stores.
local function fromHex(hex)
  return (string.gsub(hex, '%x%x', function(byte)
    return string.char(tonumber(byte, 16))
  end))
end

-- Compares the client's time with the server's, and returns both: the earlier time, then the later one.
-- Expiry is checked against the earlier time, and new leases start at the later time. Clock skew therefore
-- never makes a permit expire early.
local function clockBounds(clientMs)
  local time = redis.call('time')
  local serverMs = time[1] * 1000 + math.floor(time[2] / 1000)
  return math.min(clientMs, serverMs), math.max(clientMs, serverMs)
end
