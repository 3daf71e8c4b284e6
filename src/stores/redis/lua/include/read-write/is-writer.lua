-- Whether a field is a writer's; inside a transaction Redisson appends the id of that.
local function isWriter(field)
  return string.find(field, ':write$') or string.find(field, ':write:%x+$')
end
