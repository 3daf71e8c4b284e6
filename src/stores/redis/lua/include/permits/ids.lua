-- Decodes the hexadecimal permit ids in ARGV, starting at index `first`.
local function idsFromArgs(first)
  local ids = {}
  for i = first, #ARGV do
    ids[i - first + 1] = fromHex(ARGV[i])
  end
  return ids
end
