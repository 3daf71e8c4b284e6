import type {
  ZooKeeperFacts,
  EnsembleServer,
  EnsembleSession,
  UnavailableServer,
} from '../../engine/facts.ts'
import { findingFactory, type FindingFactory, type Finding } from '../finding.ts'
import { checkPath, trialFailureFinding } from './check-path.ts'
import { checkSessionTimeout } from './check-session.ts'

type Ensemble = ZooKeeperFacts['ensemble']

/** Checks the ensemble's servers, the session timeout and the lock path. */
export function checkEnsemble(ensemble: Ensemble): readonly Finding[] {
  const { servers, session, path } = ensemble
  const finding = findingFactory(servers.map(({ address }) => address).join(','))
  const serverFindings = servers.flatMap((server) => checkServer(server, 'value' in session))
  const servingServers = servers.filter(
    (server): server is EnsembleServer => 'state' in server && server.state === 'serving',
  )
  if ('why' in session)
    return servingServers.length > 0
      ? [sessionRefusedFinding(session.why, finding), ...serverFindings]
      : serverFindings
  const tickMs = servingServers.flatMap((server) => server.tickMs ?? []).at(0)
  const { trial } = session.value
  return [
    ensembleSummaryFinding(ensemble, session.value, finding),
    ...serverFindings,
    ...checkEnsembleSize(servers.length, session.value, finding),
    ...checkSessionTimeout(session.value, tickMs, finding),
    ...(tickMs === undefined && servingServers.length > 0 ? [unknownTickFinding(finding)] : []),
    ...(trial === undefined ? [] : [trialFailureFinding(trial, finding)]),
    ...checkPath(path, session.value.path, finding),
  ]
}

/**
 * Checks that one ZooKeeper server is serving requests. If the doctor could open a session, another server
 * must be working, so a problem with this one is a warning instead of an error.
 */
function checkServer(server: EnsembleServer | UnavailableServer, hasSession: boolean): readonly Finding[] {
  const finding = findingFactory(server.address)
  const severity = hasSession ? 'warning' : 'error'
  const consequence = hasSession
    ? 'the other servers still work. If more servers go down, no lock can be acquired, and held locks are lost when their leases expire.'
    : 'no lock can be acquired, and held locks are lost when their leases expire.'
  if ('down' in server)
    return [
      finding(severity, 'unreachable', {
        what: `The server does not answer: ${server.down.replace(/\.$/, '')}.`,
        consequence,
        remedy: 'start the server, and check the address, port, TLS and network.',
      }),
    ]
  if (server.state === 'serving') return []
  if (server.state === 'rejecting')
    return [
      finding(severity, 'unreachable', {
        what: 'The server closes connections without a reply. It may have reached maxClientCnxns for this host.',
        consequence:
          'existing connections keep working, but this host cannot connect or reconnect to this server.',
        remedy:
          'look for "Too many connections" in its log, and raise maxClientCnxns or maxCnxns. Otherwise check any proxy, and that client and server agree on TLS.',
      }),
    ]
  return [
    finding(severity, 'no-quorum', {
      what:
        server.state === 'read-only'
          ? 'The server is in read-only mode because it has no quorum.'
          : 'The server is running but not serving requests: it has no quorum, or is still starting.',
      consequence,
      remedy:
        'start the other servers, and check that they can reach each other at their server.N addresses, on both ports.',
    }),
  ]
}

function sessionRefusedFinding(reason: string, finding: FindingFactory): Finding {
  return finding('error', 'unreachable', {
    what: `A server is running, but no session could be opened: ${reason.replace(/\.$/, '')}.`,
    consequence: 'no process with these settings can connect, or replace a session that has expired.',
    remedy: 'check the user, the password and zookeeper.login, and the server log.',
  })
}

function unknownTickFinding(finding: FindingFactory): Finding {
  return finding('note', 'not-told', {
    what: 'No server reports its tickTime, usually because the four-letter word conf is not in 4lw.commands.whitelist.',
    consequence: 'the session timeout was not checked against tickTime. Locks do not need this command.',
    remedy: 'add conf to the whitelist, or check that the session timeout is at least two ticks.',
  })
}

function ensembleSummaryFinding(
  { servers, path, user }: Ensemble,
  { negotiatedTimeoutMs }: EnsembleSession,
  finding: FindingFactory,
): Finding {
  const version = servers.flatMap((server) => ('version' in server ? (server.version ?? []) : [])).at(0)
  const product = version === undefined ? 'ZooKeeper' : `ZooKeeper ${version}`
  const loginText = user === undefined ? 'no login' : `user ${user}`
  return finding('note', 'ensemble-path', {
    what: `${product}, ${loginText}, session timeout ${formatSeconds(negotiatedTimeoutMs)}: the locks are below ${path}.`,
    consequence: 'programs that use another path or other servers do not share these locks.',
    remedy: 'check that all programs that share locks report the same servers and path.',
  })
}

/** Checks the ensemble's size, and that the address lists all its servers. */
function checkEnsembleSize(
  serversInAddressCount: number,
  { members }: EnsembleSession,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in members)
    return [
      finding('note', 'not-told', {
        what: `/zookeeper/config could not be read: ${members.why.replace(/\.$/, '')}.`,
        consequence: "the ensemble's size was not checked. Locks do not need this node.",
        remedy: 'check that there are at least three servers, and that the address lists them all.',
      }),
    ]
  const votingServerCount = members.value
  if (votingServerCount === 1)
    return [
      finding('note', 'no-replica', {
        what: 'ZooKeeper runs as a single server, not an ensemble.',
        consequence:
          'no lock can be acquired while the server is down, and held locks are lost if the outage lasts two thirds of the session timeout.',
        remedy: 'run three servers, unless this is intended.',
      }),
    ]
  if (serversInAddressCount >= votingServerCount) return []
  return [
    finding('note', 'ensemble-partial', {
      what: `The ensemble has ${String(votingServerCount)} voting servers, but the address lists ${String(serversInAddressCount)}.`,
      consequence: `if the listed ${serversInAddressCount === 1 ? 'server goes' : 'servers go'} down, this process loses its locks, even if the others are up.`,
      remedy: 'list every server in the address, or use a host name that resolves to all of them.',
    }),
  ]
}

/** Formats milliseconds as seconds. */
export function formatSeconds(ms: number): string {
  return `${String(ms / 1_000)} s`
}
