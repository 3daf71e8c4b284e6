-- Whether an acquire must be refused because another waiter is first in the waitlist.
-- - waitlist: the stored value (see update-waitlist.lua), false if there is none, or the error of reading it.
-- - waiter: the acquiring instance's id, or '' if it ignores the waitlist.
local function isBehind(waitlist, waiter)
  local first = waiter ~= '' and type(waitlist) == 'string' and string.match(waitlist, '^%l+ (%x+):%d')
  return first and first ~= waiter
end
