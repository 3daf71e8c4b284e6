/** How to find out whether servers tell messages by slot. */

/**
 * They can if they answer this. The channel is any: without one, the front of a hosted cluster may never answer, and holds
 * up all that comes behind on the connection.
 */
export const SHARDED_PROBE = ['PUBSUB', 'SHARDNUMSUB', '0'] as const
