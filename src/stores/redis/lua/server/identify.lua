-- Returns the server's run id, which identifies the process, and its replication id, which identifies the data set.
-- KEYS: name
-- ARGV:
-- RETURNS 1: known runId:string dataId:string

-- The key serves only to route the call to the right node.
local _ = KEYS[1]
local server = redis.call('info', 'server')
local replication = redis.call('info', 'replication')
return {1, string.match(server, 'run_id:(%x+)') or '', string.match(replication, 'master_replid:(%x+)') or ''}
