-- Whether a lock's hash has fields of the application. Include owners first.
local function hasData(lock)
  -- During slot migration the server refuses a key that the release has just deleted, hence pcall.
  return redis.pcall('exists', lock) == 1 and select(2, firstOwner(lock, true))
end
