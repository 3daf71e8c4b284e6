/** A database as a member of a red lock. */
import type { StoreFacts, DatabaseFacts } from '../../engine/facts.js'
import type { Member } from '../judge-members.js'

/** Maps a member's identity to the field names of Redis' INFO. */
export function asMember(examination: StoreFacts | undefined): Member | undefined {
  // Red locks do not support ZooKeeper, which has its own quorum.
  if (examination === undefined || 'ensemble' in examination) return undefined
  if (!('database' in examination)) return examination
  const { database } = examination
  // A database that is down or does not identify itself is checked alone, not compared.
  if ('down' in database || 'why' in database.identity) return { cluster: false, primaries: [] }
  const { server, data } = database.identity.value
  const info = new Map([['run_id', server], ['master_replid', data], ...sourceOf(database)])
  return { cluster: false, primaries: [{ address: hostOf(database.address), info: { value: info } }] }
}

function sourceOf({ replicaOf: follows }: DatabaseFacts): readonly (readonly [string, string])[] {
  const [, host = '', port = ''] = ('value' in follows && /^([^,]*):(\d+)$/.exec(follows.value)) || []
  return host === ''
    ? []
    : [
        ['role', 'slave'],
        ['master_host', host],
        ['master_port', port],
      ]
}

/** `host:port` of an address. */
function hostOf(address: string): string {
  return address.replace(/^\w+:\/\//, '').replace(/\/[^/]*$/, '')
}
