-- Runs each given command with the caller's ACL permissions and returns its error message, or '' if it
-- succeeded. The doctor sends this script without any key, because the server would otherwise check access
-- to the key before running any command.
-- KEYS: unused
-- ARGV: commands:string...
-- RETURNS: errors:string...
local _ = KEYS[1]
local errors = {}
local index = 1
-- ARGV lists the commands one after another. Each starts with its number of arguments, counting the command
-- name.
while ARGV[index] do
  local last = index + tonumber(ARGV[index])
  local reply = redis.pcall(unpack(ARGV, index + 1, last))
  errors[#errors + 1] = type(reply) == 'table' and reply.err or ''
  index = last + 1
end
return errors
