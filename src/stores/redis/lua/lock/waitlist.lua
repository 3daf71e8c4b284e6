-- Updates the waitlist of a lock. It is stored in a hash, because the ACL rules for locks do not allow GET.
-- KEYS: waitlist
-- ARGV: event:string, waiter:string, waitedMs:integer, silenceMs:integer, answerMs:integer, channel:string, publish:string
-- RETURNS 1: updated ahead:integer
-- INCLUDE: update-waitlist
return updateWaitlist(redis.pcall('hget', KEYS[1], 'waiters'), function(waitlist, ttlMs)
  redis.call('hset', KEYS[1], 'waiters', waitlist)
  redis.call('pexpire', KEYS[1], ttlMs)
end)
