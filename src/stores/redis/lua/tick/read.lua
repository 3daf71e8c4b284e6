-- Returns the text of a job's tick record or run record, which is empty if there is none.
-- KEYS: record
-- ARGV:
-- RETURNS 1: known text:string
return {1, redis.call('get', KEYS[1]) or ''}
