import { parseAddressOf } from '../../address/address.js'
import type { ZooKeeperAddress } from '../../address/zookeeper.js'

export { formatHost as titleOf, type Host as ZooKeeperServer } from '../../address/syntax.js'
export type { ZooKeeperAddress }

/** Parses an address that must be one of ZooKeeper. @throws TypeError */
export function parseZooKeeperAddress(text: string): ZooKeeperAddress {
  return parseAddressOf(text, 'zookeeper')
}
