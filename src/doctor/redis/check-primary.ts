import type {
  ProbeResult,
  RedisFacts,
  ObjectKind,
  PrimaryFacts,
  UnavailableServer,
} from '../../engine/facts.js'
import type { ResolvedReplication } from '../../options/replication-options.js'
import { findingsOf, titleOf, whole, type Find, type Finding } from '../finding.js'
import { judgeMemory } from './check-memory.js'
import { judgeEvents, judgeSharding } from './check-pubsub.js'
import { judgePersistence } from './check-persistence.js'
import { judgePriorities, judgeReplicaClocks } from './check-replicas.js'
import { judgeReplication } from './check-replication.js'
import { judgeCommands, judgeRights } from './check-permissions.js'

/** The settings servers are checked against. */
export interface Standard {
  readonly replication: ResolvedReplication
  readonly clockToleranceMs: number
  readonly objects: readonly ObjectKind[]
  /** The `objects` option was given. */
  readonly named: boolean
}

/** Judges one server. */
export function judgePrimary(
  examination: Pick<RedisFacts, 'cluster' | 'shardedPubSub' | 'proxiedShards'>,
  primary: PrimaryFacts | UnavailableServer,
  standard: Standard,
): readonly Finding[] {
  const find = findingsOf(titleOf(primary.address))
  if ('down' in primary) return [unreachable(primary.down, examination.cluster, find)]
  const { info, settings } = primary
  const fields = 'value' in info ? info.value : new Map<string, string>()
  const setting = (name: string): ProbeResult<string> | undefined => settings.get(name)
  return [
    ...judgeProxy(examination.proxiedShards, find),
    ...judgeRights(primary, standard.named, find),
    ...judgeCommands(primary, find),
    ...judgeWrites(primary, find),
    ...judgeMemory(fields, find),
    ...judgePersistence({ info: fields, save: setting('save'), appendfsync: setting('appendfsync') }, find),
    ...judgeReplication(
      {
        info: fields,
        minReplicas: setting('min-replicas-to-write'),
        wait: primary.wait,
        setting: standard.replication,
      },
      find,
    ),
    ...judgeReplicaClocks(primary, standard.clockToleranceMs, find),
    ...(examination.cluster ? judgeCluster(primary, find) : judgePriorities(primary, find)),
    ...judgeSharding(examination, primary, find),
    ...judgeClock(primary, standard.clockToleranceMs, find),
    ...(standard.objects.includes('watch') ? judgeEvents(primary, find) : []),
    ...judgeAnswers(primary, find),
  ]
}

function unreachable(why: string, cluster: boolean, find: Find): Finding {
  return find('error', 'unreachable', {
    what: `It is unreachable or not serving requests: ${why.replace(/\.$/, '')}.`,
    consequence: cluster
      ? 'locks whose names hash to this node cannot be acquired, and those that are held are lost when they expire. Other locks keep working.'
      : 'nobody can acquire, and leases that are held are lost when they expire.',
    remedy: 'start it, or let a replica take over; and check the address, password and network.',
  })
}

function judgeProxy(shards: number | undefined, find: Find): readonly Finding[] {
  if (shards === undefined) return []
  return [
    find('error', 'sharding-proxy', {
      what: `This address is a sharding proxy: scripts with different keys ran on ${String(shards)} servers.`,
      consequence:
        'a lock gets a second holder when the proxy moves its name to another server, or when any program batches locks in one script. Waiters may have to poll, and grants may not wait for replicas.',
      remedy:
        "connect to one server, or to a cluster with a cluster client. Until then set batching: 'off' in every program, and keep the proxy's list of servers fixed.",
    }),
  ]
}

function judgeWrites({ writeRefusal }: PrimaryFacts, find: Find): readonly Finding[] {
  if (writeRefusal === undefined) return []
  return [
    find('error', 'trial-failed', {
      what: `A trial write failed: ${writeRefusal.replace(/\.$/, '')}.`,
      consequence: 'no lock can be acquired.',
      remedy: 'remove that cause on the server. With +info, the doctor reports the details.',
    }),
  ]
}

function judgeCluster({ cluster }: PrimaryFacts, find: Find): readonly Finding[] {
  if ('why' in cluster) return []
  const state = cluster.value.get('cluster_state') ?? 'ok'
  const served = Number(cluster.value.get('cluster_slots_ok') ?? SLOTS)
  if (state === 'ok' && served === SLOTS) return []
  return [
    find('error', 'cluster-incomplete', {
      what: `As this node sees it, the cluster's state is ${state}, and ${String(served)} of ${String(SLOTS)} slots are served.`,
      consequence:
        state === 'ok'
          ? 'locks whose names hash to the other slots cannot be acquired.'
          : 'the cluster refuses all requests (CLUSTERDOWN): no lock can be acquired.',
      remedy:
        'bring the missing nodes back or let their replicas take over; redis-cli --cluster check gives details.',
    }),
  ]
}

const SLOTS = 16_384

/** Reports the queries that the server did not answer. */
function judgeAnswers(
  { info, settings, clock, missingCommands: missing, missingPermissions: lacking, scripts }: PrimaryFacts,
  find: Find,
): readonly Finding[] {
  const questions = [
    ['INFO', info, 'eviction, persistence and replicas'],
    ['CONFIG GET', firstRefused(settings), 'what a restart costs (save, appendfsync)'],
    ['TIME', clock, 'the clock offset'],
    ['COMMAND INFO', missing, 'commands that are missing'],
    ['EVAL', 'why' in scripts ? undefined : lacking, 'what the user may do'],
  ] as const
  const open = questions.flatMap(([name, answer, topic]) =>
    answer !== undefined && 'why' in answer ? [{ name, topic, why: answer.why }] : [],
  )
  if (open.length === 0) return []
  return [
    find('note', 'not-told', {
      what: `It did not answer ${open.map(({ name, why }) => `${name} (${why})`).join(', ')}.`,
      consequence: `not known: ${open.map(({ topic }) => topic).join('; ')}.`,
      remedy:
        'check these settings on the server or with your provider, or run the doctor once with more permissions (+info +config|get +time +command|info).',
    }),
  ]
}

function firstRefused(settings: PrimaryFacts['settings']): ProbeResult<string> | undefined {
  return [...settings.values()].find((answer) => 'why' in answer)
}

/** Checks the clock offset between server and client, allowing for measurement error. */
function judgeClock({ clock }: PrimaryFacts, toleranceMs: number, find: Find): readonly Finding[] {
  if ('why' in clock) return []
  const { offsetMs, uncertaintyMs } = clock.value
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  const side = offsetMs > 0 ? 'ahead of' : 'behind'
  return [
    find('warning', 'clock-offset', {
      what: `The server's clock is ${whole(Math.abs(offsetMs))} ms ${side} this process's (to within ${whole(uncertaintyMs)} ms); ${whole(toleranceMs)} ms are tolerated.`,
      consequence:
        'semaphore permits and entries in the queue of a fair lock expire at a time set by clients: with clock skew they expire early, while still held, or late. Other locks do not use client clocks.',
      remedy: 'use NTP or chrony to sync the clocks of servers and clients.',
    }),
  ]
}
