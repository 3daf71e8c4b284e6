-- Whether a few random fields of a read/write lock include one of the application. Unlike a scan, this costs the same
-- for any number of readers. The last holder accounts for at most three fields, 'mode' included, so it misses no data.
-- Include owners first.
local function sampleHasData(lock)
  return select(2, findOwner(redis.pcall('hrandfield', lock, '4', 'withvalues')))
end
