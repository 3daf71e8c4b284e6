/** Checks the number and independence of a red lock's members. */
import type {
  DatabaseFacts,
  InfoFields,
  PrimaryFacts,
  StoreFacts,
  UnavailableServer,
} from '../engine/facts.js'
import { findingsOf, type Finding } from './finding.js'

/** The facts needed to compare members. */
export interface Member {
  readonly cluster: boolean
  readonly primaries: readonly (Pick<PrimaryFacts, 'address' | 'info'> | UnavailableServer)[]
}

interface Identity {
  readonly member: number
  readonly address: string
  readonly info: InfoFields | undefined
}

/** Compares the identities that the members' servers report. In-memory members are undefined. */
export function judgeMembers(members: readonly (Member | undefined)[]): readonly Finding[] {
  const all = members.flatMap((member, i) =>
    (member?.primaries ?? []).map((primary) => identityOf(i, primary)),
  )
  const unknown = all.filter(({ info }) => info?.get('run_id') === undefined)
  const known = all.filter((one) => !unknown.includes(one))
  const pairs = known.flatMap((one, i) => known.slice(i + 1).map((other) => [one, other] as const))
  return [
    ...judgeCount(members.length),
    ...unknown.map(silent),
    // A whole cluster, reached through a cluster client, is a valid member.
    ...known
      .filter(({ member, info }) => info?.get('cluster_enabled') === '1' && members[member]?.cluster !== true)
      .map(inCluster),
    ...pairs
      .filter(([one, other]) => one.member !== other.member)
      .flatMap(([one, other]) => judgePair(one, other)),
  ]
}

function identityOf(member: number, primary: Member['primaries'][number]): Identity {
  const info = 'down' in primary ? undefined : infoOf(primary)
  return { member, address: primary.address, info }
}

function infoOf({ info }: Pick<PrimaryFacts, 'info'>): InfoFields | undefined {
  return 'value' in info ? info.value : undefined
}

function judgeCount(count: number): readonly Finding[] {
  if (count > 1 && count % 2 === 1) return []
  return [
    findingsOf('members')('warning', 'member-count', {
      what: `The red lock has ${String(count)} ${count === 1 ? 'member' : 'members'}.`,
      consequence:
        count === 1
          ? 'a lock over one server is no safer than a plain lock, which costs less.'
          : `it tolerates no more failures than one with ${String(count - 1)}.`,
      remedy: 'use three or five members.',
    }),
  ]
}

function inCluster(one: Identity): Finding {
  return findingsOf(`member ${title(one)}`)('error', 'member-in-cluster', {
    what: 'It is a node of a cluster.',
    consequence: 'it answers for its own slots only (MOVED): for most names there is never a majority.',
    remedy: 'give each member a server of its own, outside any cluster.',
  })
}

function silent({ member, address }: Identity): Finding {
  return findingsOf(`member ${String(member)} (${address})`)('note', 'member-unknown', {
    what: 'It did not identify itself (INFO).',
    consequence: 'whether it is independent of the other members is not known.',
    remedy: 'allow the user +info, or check that it is neither another member’s server nor a replica of one.',
  })
}

function judgePair(one: Identity, other: Identity): readonly Finding[] {
  const find = findingsOf(`members ${title(one)} and ${title(other)}`)
  const same = (field: string): boolean => {
    const value = one.info?.get(field)
    return value !== undefined && value !== '' && value === other.info?.get(field)
  }
  const consequence = 'a majority of the members proves nothing: one failure loses several votes.'
  const remedy = 'give each member a server of its own that is not a replica.'
  if (same('run_id'))
    return [find('error', 'member-same-server', { what: 'They are the same server.', consequence, remedy })]
  // Before its first sync a replica has a different replication id, so compare addresses too.
  if (same('master_replid') || follows(one, other) || follows(other, one))
    return [
      find('error', 'member-same-data', {
        what: 'They have the same data (a primary and its replica, or two replicas).',
        consequence,
        remedy,
      }),
    ]
  if (hostOf(one.address) === '' || hostOf(one.address) !== hostOf(other.address)) return []
  return [
    find('warning', 'member-same-host', {
      what: `Both are on ${hostOf(one.address)}.`,
      consequence: 'if that machine fails, two votes are lost.',
      remedy: 'put each member on a machine of its own.',
    }),
  ]
}

function follows({ info }: Identity, { address }: Identity): boolean {
  return (
    info?.get('role') === 'slave' &&
    `${info.get('master_host') ?? ''}:${info.get('master_port') ?? ''}` === address
  )
}

function title({ member, address }: Identity): string {
  return `${String(member)} (${address})`
}

function hostOf(address: string): string {
  return address.slice(0, Math.max(address.lastIndexOf(':'), 0))
}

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
  return { cluster: false, primaries: [{ address: hostAndPortOf(database.address), info: { value: info } }] }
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

/** Strips the scheme and the database name from a database URL. */
function hostAndPortOf(address: string): string {
  return address.replace(/^\w+:\/\//, '').replace(/\/[^/]*$/, '')
}
