-- Whether a hash field belongs to a writer. Inside a transaction, Redisson appends the transaction id to the field.
local function isWriter(field)
  return string.find(field, ':write$') or string.find(field, ':write:%x+$')
end
