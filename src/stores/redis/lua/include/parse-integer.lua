-- Parses a string as an integer. Returns nil unless it is in canonical form and a double represents it exactly.
local function parseInteger(value)
  if value ~= '0' and not string.find(value, '^-?[1-9]%d*$') then
    return nil
  end
  local number = tonumber(value)
  return number >= -9007199254740991 and number <= 9007199254740991 and number or nil
end
