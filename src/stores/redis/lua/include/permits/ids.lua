-- The ids among the arguments, from this one on.
local function idsFromArgs(first)
  local ids = {}
  for i = first, #ARGV do
    ids[i - first + 1] = fromHex(ARGV[i])
  end
  return ids
end
