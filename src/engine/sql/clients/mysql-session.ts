/**
 * Once per connection: the server's own defaults may be others, and a row that somebody has locked must not hold a connection
 * for long. Nor must a link that died within a transaction keep its rows locked until the server finds out, which takes hours: it
 * ends what is silent for longer than we keep a connection idle.
 */
export const MYSQL_SESSION = 'SET SESSION autocommit = 1, innodb_lock_wait_timeout = 1, wait_timeout = 15'
