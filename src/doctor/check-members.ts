/** Checks the number and independence of a red lock's members. */
import type {
  DatabaseFacts,
  InfoFields,
  PrimaryFacts,
  StoreFacts,
  UnavailableServer,
} from '../engine/facts.ts'
import { findingFactory, type Finding } from './finding.ts'
import { MOVE_ADVICE } from './remedies.ts'

/** The facts needed to check whether two members of a red lock share a server. */
export interface MemberFacts {
  readonly cluster: boolean
  readonly primaries: readonly (Pick<PrimaryFacts, 'address' | 'info'> | UnavailableServer)[]
}

interface MemberServer {
  readonly member: number
  readonly address: string
  readonly info: InfoFields | undefined
}

/**
 * Checks that a red lock's members are independent servers. An undefined item stands for a member about which
 * nothing is known. Such a member is counted, but is not compared with the others.
 */
export function checkMembers(members: readonly (MemberFacts | undefined)[]): readonly Finding[] {
  const servers = members.flatMap((member, i) =>
    (member?.primaries ?? []).map((primary) => toMemberServer(i, primary)),
  )
  const unidentifiedServers = servers.filter(({ info }) => info?.get('run_id') === undefined)
  const identifiedServers = servers.filter((server) => !unidentifiedServers.includes(server))
  const serverPairs = identifiedServers.flatMap((server, i) =>
    identifiedServers.slice(i + 1).map((otherServer) => [server, otherServer] as const),
  )
  return [
    ...checkMemberCount(members.length),
    ...unidentifiedServers.map(unidentifiedMemberFinding),
    // Report a member that is a single node of a Redis Cluster. A member that uses a cluster client
    // represents the whole cluster, which is valid.
    ...identifiedServers
      .filter(({ member, info }) => info?.get('cluster_enabled') === '1' && members[member]?.cluster !== true)
      .map(clusterNodeFinding),
    ...serverPairs
      .filter(([server, otherServer]) => server.member !== otherServer.member)
      .flatMap(([server, otherServer]) => checkIndependence(server, otherServer)),
  ]
}

function toMemberServer(memberIndex: number, primary: MemberFacts['primaries'][number]): MemberServer {
  const info = 'down' in primary || !('value' in primary.info) ? undefined : primary.info.value
  return { member: memberIndex, address: primary.address, info }
}

function checkMemberCount(memberCount: number): readonly Finding[] {
  if (memberCount > 1 && memberCount % 2 === 1) return []
  return [
    findingFactory('members')('warning', 'member-count', {
      what: `The red lock has ${String(memberCount)} ${memberCount === 1 ? 'member' : 'members'}.`,
      consequence:
        memberCount === 1
          ? 'a red lock on one server is no safer than a plain lock, and costs more.'
          : `an even number of members adds no safety: this red lock tolerates no more failures than a red lock with ${String(memberCount - 1)}.`,
      remedy: `use three or five members. ${MOVE_ADVICE}`,
    }),
  ]
}

function clusterNodeFinding(server: MemberServer): Finding {
  return findingFactory(`member ${formatServer(server)}`)('error', 'member-in-cluster', {
    what: 'This member is a single node of a Redis cluster.',
    consequence:
      'the node answers MOVED for keys outside its hash slots, so this member refuses most lock names. Those locks may never reach a majority.',
    remedy: `give each member its own server, outside any cluster. ${MOVE_ADVICE}`,
  })
}

function unidentifiedMemberFinding({ member, address }: MemberServer): Finding {
  return findingFactory(`member ${String(member)} (${address})`)('note', 'member-unknown', {
    what: 'This member did not report its identity.',
    consequence: 'the doctor cannot verify that it is independent of the other members.',
    remedy:
      'check that this server is neither another member nor a replica of one. On Redis, the doctor needs +info for that.',
  })
}

function checkIndependence(server: MemberServer, otherServer: MemberServer): readonly Finding[] {
  const finding = findingFactory(`members ${formatServer(server)} and ${formatServer(otherServer)}`)
  const hasSameField = (field: string): boolean => {
    const value = server.info?.get(field)
    return value !== undefined && value !== '' && value === otherServer.info?.get(field)
  }
  const consequence =
    'the members are not independent: a single failure affects both, so holding the lock on a majority of members is not reliable.'
  const remedy = `give each member its own server, which must not be a replica. ${MOVE_ADVICE}`
  if (hasSameField('run_id'))
    return [
      finding('error', 'member-same-server', {
        what: 'Both members are the same server.',
        consequence,
        remedy,
      }),
    ]
  // A primary and its replicas normally share a replication id. A replica that has never synced still has its
  // own id, so also check whether one server is configured to replicate from the other.
  if (hasSameField('master_replid') || isReplicaOf(server, otherServer) || isReplicaOf(otherServer, server))
    return [
      finding('error', 'member-same-data', {
        what: 'Both members hold the same data (a primary and its replica, or two replicas).',
        consequence,
        remedy,
      }),
    ]
  if (hostOf(server.address) === '' || hostOf(server.address) !== hostOf(otherServer.address)) return []
  return [
    finding('warning', 'member-same-host', {
      what: `Both members run on ${hostOf(server.address)}.`,
      consequence: 'if that machine fails, the red lock loses two members at once.',
      remedy: `put each member on its own machine. ${MOVE_ADVICE}`,
    }),
  ]
}

function isReplicaOf({ info }: MemberServer, { address }: MemberServer): boolean {
  return (
    info?.get('role') === 'slave' &&
    `${info.get('master_host') ?? ''}:${info.get('master_port') ?? ''}` === address
  )
}

function formatServer({ member, address }: MemberServer): string {
  return `${String(member)} (${address})`
}

function hostOf(address: string): string {
  return address.slice(0, Math.max(address.lastIndexOf(':'), 0))
}

/**
 * Converts the facts collected from a store into the form that `checkMembers` compares. That form is modelled
 * on Redis, so a SQL database's server id and data id are stored under the matching field names of Redis
 * INFO.
 */
export function toMemberFacts(facts: StoreFacts | undefined): MemberFacts | undefined {
  // Red locks do not support ZooKeeper, which has its own quorum.
  if (facts === undefined || 'ensemble' in facts) return undefined
  if (!('database' in facts)) return facts
  const { database } = facts
  if ('realPath' in database) {
    const info = new Map([['run_id', database.realPath]])
    // Only the host part of an address is compared, and all files are on this machine.
    return { cluster: false, primaries: [{ address: 'localhost:sqlite', info: { value: info } }] }
  }
  if ('down' in database) return { cluster: false, primaries: [database] }
  const address = hostAndPortOf(database.address)
  if ('why' in database.identity) return { cluster: false, primaries: [{ address, info: database.identity }] }
  const { server, data } = database.identity.value
  const info = new Map([['run_id', server], ['master_replid', data], ...replicationFieldsOf(database)])
  return { cluster: false, primaries: [{ address, info: { value: info } }] }
}

function replicationFieldsOf({ replicaOf }: DatabaseFacts): readonly (readonly [string, string])[] {
  const [, host = '', port = ''] = ('value' in replicaOf && /^([^,]*):(\d+)$/.exec(replicaOf.value)) || []
  return host === ''
    ? []
    : [
        ['role', 'slave'],
        ['master_host', host],
        ['master_port', port],
      ]
}

/** Strips the scheme and the database name from a database URL. */
function hostAndPortOf(address: string): string {
  return address.replace(/^\w+:\/\//, '').replace(/\/[^/]*$/, '')
}
