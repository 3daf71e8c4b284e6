-- Whether an acquire must be refused because another waiter is first in the queue.
-- - queue: the stored value (see update-queue.lua), false if there is none, or the error of reading it.
-- - waiter: the acquiring instance's id, or '' if it ignores the queue.
local function isBehind(queue, waiter)
  local first = waiter ~= '' and type(queue) == 'string' and string.match(queue, '^(%x+):%d')
  return first and first ~= waiter
end
