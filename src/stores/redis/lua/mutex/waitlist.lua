-- Updates the waitlist of a mutex. It is stored in a string, because its ACL rules do not allow HGET.
-- KEYS: waitlist
-- ARGV: event:string, waiter:string, waitedMs:integer, silenceMs:integer, answerMs:integer, channel:string, publish:string
-- RETURNS 1: updated ahead:integer
-- INCLUDE: update-waitlist
return updateWaitlist(redis.pcall('get', KEYS[1]), function(waitlist, ttlMs)
  redis.call('set', KEYS[1], waitlist, 'px', ttlMs)
end)
