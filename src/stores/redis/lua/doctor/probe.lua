-- Tries commands, and tells what is said to each: the server judges them by the rights of the caller.
-- Sent without its key, which would be judged before anything is tried.
-- KEYS: place
-- ARGV: words:string...
-- RETURNS: answers:string...
local _ = KEYS[1]
local answers = {}
local at = 1
-- Each command comes behind the number of its words.
while ARGV[at] do
  local last = at + tonumber(ARGV[at])
  local reply = redis.pcall(unpack(ARGV, at + 1, last))
  answers[#answers + 1] = type(reply) == 'table' and reply.err or ''
  at = last + 1
end
return answers
