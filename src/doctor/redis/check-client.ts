import type { ClientProblem, HarmfulClientSetting } from '../../engine/facts.js'
import { findingFactory, type Finding, type FindingSeverity } from '../finding.js'

const CLIENT_PROBLEMS: Readonly<Record<ClientProblem, readonly [FindingSeverity, consequence: string]>> = {
  'offline-queue': [
    'note',
    'Holdfast bypasses this queue. But your own commands wait in it while the server is unreachable, and are executed later, perhaps after the lease under which you sent them is lost.',
  ],
  'no-timeout': [
    'note',
    'Holdfast times out its own commands. But yours may hang on a half-open connection, past the end of the lease under which you sent them.',
  ],
  'endless-retries': [
    'note',
    'your own commands are sent again until they succeed, perhaps after the lease under which you sent them is lost.',
  ],
  'key-prefix': [
    'note',
    "Holdfast opens another connection without the prefix and prefixes its names itself. Programs with other clients, including Java's, share these locks only if they use the same prefix.",
  ],
  'no-reconnect': [
    'warning',
    'the client stops for good at the first disconnect: every lease is lost, and nobody in this process can acquire again.',
  ],
  'no-resubscribe': [
    'note',
    'your own subscriptions on this client end at the first disconnect. Those of Holdfast do not.',
  ],
  untold: [
    'note',
    'it is not known whether your own commands wait in a queue while the server is unreachable, may hang, or are never sent again because the client does not reconnect.',
  ],
}

/** Judges the settings of the client. */
export function checkClient(client: string, settings: readonly HarmfulClientSetting[]): readonly Finding[] {
  const finding = findingFactory('client')
  return settings.map(({ problem, setting, recommended }) => {
    const [severity, consequence] = CLIENT_PROBLEMS[problem]
    const what = `The client (${client}) has ${setting}.`
    return finding(severity, `client-${problem}`, { what, consequence, remedy: `set ${recommended}.` })
  })
}
