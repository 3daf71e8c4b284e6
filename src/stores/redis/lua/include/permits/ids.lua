-- Decodes the hexadecimal permit ids in `args`, starting at index `first`.
local function idsFromArgs(args, first)
  local ids = {}
  for i = first, #args do
    ids[i - first + 1] = fromHex(args[i])
  end
  return ids
end
