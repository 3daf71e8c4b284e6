-- Reverses an earlier request's change to the permit counter, for example by returning the permits that it
-- acquired. The request is marked as ended, so it is reversed only once and a delayed duplicate of it does
-- nothing. If the request has no idempotency record, the script releases `permits` permits instead.
-- KEYS: semaphore, request
-- ARGV: permits:integer, requestMs:integer, channel:string, publish:string
-- RETURNS 1: released
-- RETURNS 2: unannounced
-- RETURNS 0: gone
-- RETURNS 3: marked
-- INCLUDE: parse-integer
local semaphore, request = KEYS[1], KEYS[2]
local record = redis.call('get', request)
if record == 'ended' then
  return 1
end
if record == 'gone' then
  return 0
end
local delta = record and parseInteger(record)
local refund = delta and -delta or tonumber(ARGV[1])
local value = refund ~= 0 and redis.call('get', semaphore)
local count = value and parseInteger(value)
local newCount = count and parseInteger(string.format('%.0f', count + refund))

-- PEXPIRE goes first: an out-of-memory server accepts it, and then accepts the script's later writes. DEL
-- would do the same, but during slot migration a deleted key cannot be recreated on this node.
redis.call('pexpire', request, ARGV[2])
if refund == 0 then
  redis.call('set', request, 'ended', 'px', ARGV[2])
  return 3
end
if not newCount then
  redis.call('set', request, 'gone', 'px', ARGV[2])
  return 0
end
redis.call('set', request, 'ended', 'px', ARGV[2])
redis.call('incrby', semaphore, string.format('%.0f', refund))
if refund > 0 then
  -- Never publish a negative number of permits, because Redisson's listeners would fail.
  local published = redis.pcall(ARGV[4], ARGV[3], string.format('%.0f', math.max(newCount, 0)))
  if type(published) == 'table' then
    return 2
  end
end
return 1
