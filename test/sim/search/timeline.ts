/** Formats a run's timeline for a person to read. */
import * as scripts from '../../../src/stores/redis/scripts.ts'
import type { History } from './history.ts'

const MAX_COMMAND_LENGTH = 200

/** The names of today's scripts, by digest and by source. */
const SCRIPT_NAMES = Object.values(scripts).flatMap(({ script: { name, sha, source } }) => [
  [sha, name] as const,
  [source, name] as const,
])

/** Keeps enough of a UUID, and of the number after it in an owner ID, to tell them apart. */
function shortenIds(text: string): string {
  return text.replace(/([0-9a-f]{4})[0-9a-f]{4}-[0-9a-f-]{27}(?:(:)\d*(\d{4}))?/g, '$1$2$3')
}

function formatCommand(text: string): string {
  const [script = '', name = ''] = SCRIPT_NAMES.find(([known]) => text.includes(known)) ?? []
  return shortenIds(text.replace(script, name))
    .replace(/\s*\n\s*/g, ' ')
    .slice(0, MAX_COMMAND_LENGTH)
}

export function formatTimeline({ timeline }: History, { withCommands = false } = {}): string {
  return timeline
    .filter(({ isCommand }) => withCommands || !isCommand)
    .map(({ text, isCommand }) => (isCommand ? formatCommand(text) : shortenIds(text)))
    .join('\n')
}
