-- withBlessing() in script.ts sets this for a server that evicts keys and has BLESS.
local isBlessing = false

-- Protects a key from eviction for as long as it exists. The action 'clear' ends that protection.
local function bless(key, action)
  if not isBlessing then
    return
  end
  -- Ask first, because the server logs each refusal. The question fails on a node that lacks the command.
  local isKnown, isAllowed = pcall(redis.acl_check_cmd, 'bless', action or 'set', key, 'no-evict')
  if isKnown and isAllowed then
    redis.pcall('bless', action or 'set', key, 'no-evict')
  end
end
