-- How the total follows the callers' `permits` option: see engine/model/permits-option.ts. The record is the option,
-- followed by the end of its cap if it has one.
local CAP_MS = 60000

-- Returns the recorded option and the end of its cap, or nothing if the total was set by hand.
local function followedOption(record, total)
  local permits, cappedUntilMs = string.match(record or '', '^(%d+) ?(%d*)$')
  if tonumber(permits or '') == total then
    return total, tonumber(cappedUntilMs)
  end
end

local function cappedRecord(option, serverMs)
  return string.format('%.0f %.0f', option, serverMs + CAP_MS)
end

-- Returns the record with which `option` becomes the total, or false if the total and the record stay as they are.
local function recordToAdopt(record, total, option, serverMs)
  local followed, cappedUntilMs = followedOption(record, total)
  if option < 0 or not followed then
    return option >= 0 and option == total and formatInteger(option)
  elseif option < total then
    return cappedRecord(option, serverMs)
  elseif cappedUntilMs then
    return cappedUntilMs <= serverMs and formatInteger(option)
  end
  return option > total and formatInteger(option)
end
