-- Parses a fencing token. Returns nil unless the string is a non-negative safe integer in canonical form.
local function parseToken(text)
  local canonical = text == '0' or string.find(text, '^[1-9]%d*$')
  local token = canonical and tonumber(text)
  return token and token <= 9007199254740991 and token or nil
end
