// The adapters of the clients that no address opens. The built package loads them when a user passes such a client.
export { GlideAdapter } from './glide/adapter.js'
export { NodeRedisAdapter } from './node-redis/adapter.js'
export { nodeRedisSubscriberFrom } from './node-redis/subscriber.js'
