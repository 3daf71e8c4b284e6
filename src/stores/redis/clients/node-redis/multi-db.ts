import { hasMethods } from '../../../../util/objects.ts'
import { isCluster, isNodeRedis, isPool, isSentinel, type AnyNodeRedis } from './client.ts'

/**
 * Whether a client comes from `createMultiDb…` and so fails over between independent databases. Such clients
 * are unsafe: a lock held in one database is free in the next, and the failover events come too late to
 * prevent two holders.
 */
export function isMultiDbClient(client: object): boolean {
  const manager: unknown = Reflect.get(client, '_mgr')
  if (typeof manager === 'object' && manager !== null && 'activeDatabase' in manager) return true
  // `_mgr` is internal and may be missing, so fall back to the client's shape and documented behaviour.
  return hasMultiDbShape(client) && hasController(client)
}

/**
 * Whether a client looks like a multi-database client, which has `connect` on its prototype but forwards
 * `sendCommand` through an own property.
 */
function hasMultiDbShape(client: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(client)
  return (
    typeof prototype === 'object' &&
    prototype !== null &&
    'connect' in prototype &&
    !('sendCommand' in prototype)
  )
}

/**
 * Whether `duplicate()` returns a `{ client, controller }` pair, as documented for multi-database clients.
 */
function hasController(client: object): boolean {
  if (!hasMethods(client, ['duplicate'])) return false
  try {
    // The duplicate is not connected, so it needs no cleanup.
    const duplicateResult = (client as { duplicate(): object }).duplicate()
    return 'controller' in duplicateResult
  } catch {
    // An error also indicates a multi-database client. According to the node-redis documentation, its
    // `duplicate()` throws if its failure detector cannot be shared with a copy.
    return true
  }
}

/**
 * Returns the error text for a multi-database client or its `{ client, controller }` pair, including what to
 * use instead. Returns undefined for any other value.
 */
export function describeMultiDbClient(
  value: object,
): { readonly given: string; readonly remedy: string } | undefined {
  const client: unknown = 'controller' in value ? Reflect.get(value, 'client') : value
  if (typeof client !== 'object' || client === null || !isNodeRedis(client) || !isMultiDbClient(client))
    return undefined
  const suffix = factorySuffix(client)
  return {
    given: `a client from createMultiDb${suffix}, which may fail over to a database where your locks are not held`,
    remedy: `Pass a client from create${suffix}`,
  }
}

/**
 * Returns the suffix, such as `Cluster`, in the name of the node-redis function that creates this kind of
 * client.
 */
function factorySuffix(client: AnyNodeRedis): string {
  if (isCluster(client)) return 'Cluster'
  if (isSentinel(client)) return 'Sentinel'
  return isPool(client) ? 'ClientPool' : 'Client'
}
