-- Applies the caller's option, and returns the number of available permits and the record. A missing counter is
-- created, without the permits that are still held, in case it was deleted while they were in use.
local function applyOption(counter, leases, optionKey, record, available, option)
  local heldCount = redis.call('zcard', leases)
  local adopted = not available and formatInteger(option) or recordToAdopt(record, available + heldCount, option, serverTime())
  if not adopted then
    return available, record
  end
  setAvailable(counter, available, option - heldCount)
  writeRecord(counter, optionKey, adopted)
  return option - heldCount, adopted
end

-- Renews the cap for a refused caller whose option it protects, once half of it has passed.
local function renewCap(counter, optionKey, record, total, option)
  local followed, cappedUntilMs = followedOption(record, total)
  if followed == option and cappedUntilMs and cappedUntilMs - serverTime() <= CAP_MS / 2 then
    writeRecord(counter, optionKey, cappedRecord(option, serverTime()))
  end
end

-- Returns what overrides the caller's option: 'set', 'option' or ''.
local function overriderOf(record, total, option)
  return record == MARK and MARK or option ~= total and followedOption(record, total) and 'option' or ''
end
