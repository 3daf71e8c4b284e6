-- Tries commands, and tells what is said to each: the server judges them by the rights of the caller.
-- Sent without its key, which would be judged before anything is tried.
-- KEYS: unused
-- ARGV: commands:string...
-- RETURNS: errors:string...
local _ = KEYS[1]
local errors = {}
local index = 1
-- Each command comes behind the number of its words.
while ARGV[index] do
  local last = index + tonumber(ARGV[index])
  local reply = redis.pcall(unpack(ARGV, index + 1, last))
  errors[#errors + 1] = type(reply) == 'table' and reply.err or ''
  index = last + 1
end
return errors
