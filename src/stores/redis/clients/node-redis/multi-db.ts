import { hasMethods } from '../../../../util/objects.js'
import { isCluster, isNodeRedis, isPool, isSentinel, type AnyNodeRedis } from './client.js'

/**
 * Whether a client of node-redis has several databases and chooses by itself which one it sends to. A lock that is held in
 * one of them is free in the next, and the client's own events come too late to prevent two holders.
 */
export function isMultiDbClient(client: object): boolean {
  const manager: unknown = Reflect.get(client, '_mgr')
  if (typeof manager === 'object' && manager !== null && 'activeDatabase' in manager) return true
  // Internal to the library. Where it is not there, the client is asked, if it may be one.
  return hasMultiDbShape(client) && hasController(client)
}

/** Whether it has the methods that reach all databases by its class, and those that reach one of them on itself. */
function hasMultiDbShape(client: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(client)
  return (
    typeof prototype === 'object' &&
    prototype !== null &&
    'connect' in prototype &&
    !('sendCommand' in prototype)
  )
}

/** What such a client documents of its `duplicate()`: it makes the pair that `createMultiDbClient` does. */
function hasController(client: object): boolean {
  if (!hasMethods(client, ['duplicate'])) return false
  try {
    // Nothing is connected yet.
    const pair = (client as { duplicate(): object }).duplicate()
    return 'controller' in pair
  } catch {
    // By the library's documentation: it has a failure detector that cannot be shared.
    return true
  }
}

/**
 * What a client with several databases is, and what to give instead; also of the pair with its controller, as the library
 * returns it. Undefined for anything else.
 */
export function describeMultiDbClient(value: object): string | undefined {
  const client: unknown = 'controller' in value ? Reflect.get(value, 'client') : value
  if (typeof client !== 'object' || client === null || !isNodeRedis(client) || !isMultiDbClient(client))
    return undefined
  const suffix = factorySuffix(client)
  return `a client of createMultiDb${suffix}, which may switch to a database where the locks that you hold are free: give one of create${suffix}`
}

/** Names the form of a client after the function that creates it. */
function factorySuffix(client: AnyNodeRedis): string {
  if (isCluster(client)) return 'Cluster'
  if (isSentinel(client)) return 'Sentinel'
  return isPool(client) ? 'ClientPool' : 'Client'
}
