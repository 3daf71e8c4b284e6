-- Returns the highest fencing token issued so far, or 0 if none has been issued.
-- KEYS: token
-- ARGV:
-- RETURNS 1: known token:string
-- RETURNS -4: badToken
-- INCLUDE: parse-token
-- INCLUDE: last-token
local token = lastToken(KEYS[1])
if not token then
  return -4
end
return {1, string.format('%.0f', token)}
