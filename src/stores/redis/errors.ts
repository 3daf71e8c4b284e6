import { EngineError } from '../../engine/engine.js'
import type { ForeignReply } from '../../engine/operations.js'
import { isError } from '../../util/errors.js'
import { withTimeout } from '../../util/timeouts.js'
import { PortError, type ScriptCall } from './clients/adapter.js'
import { unsafeInCluster } from './names.js'

const FOREIGN: ForeignReply = { outcome: 'foreign' }

/** The server's error code, and the wording of proxies. */
const CROSS_SLOT = /CROSSSLOT|same slot/i
/** Errors for a command in a script that is missing or forbidden. They give a line number, but no command. */
const UNNAMED_COMMAND = /Unknown (Redis )?command called from|can't run this command/i

/** Whether the server refused a command because its keys are in different hash slots. */
export function isCrossSlot(error: unknown): boolean {
  return CROSS_SLOT.test(String(error))
}

/** Turns a port's error into the reply or the error that the runtime knows. @throws EngineError */
export function failed(error: unknown): ForeignReply {
  if (!(error instanceof PortError))
    throw new EngineError('The client failed', { kind: 'refused', outcome: 'unknown', cause: error })
  switch (error.kind) {
    case 'wrong-type':
      return FOREIGN
    case 'connection':
    case 'unavailable':
      throw new EngineError(error.message, {
        kind: 'unavailable',
        outcome: error.outcome,
        cause: error.cause ?? error,
      })
    default:
      throw new EngineError(explained(error), {
        kind: error.kind,
        outcome: error.outcome,
        cause: error.cause ?? error,
      })
  }
}

/** A question that all wait for must not wait for ever: a link may be half open. Rejects with {@link PortError} only. */
export async function bounded<T>(limitMs: number, question: Promise<T>): Promise<T> {
  try {
    return await withTimeout(limitMs, question, false)
  } catch (error) {
    if (error instanceof PortError) throw error
    throw new PortError('No answer in time', { kind: 'connection', outcome: 'not-applied', cause: error })
  }
}

/** Adds the name or the command at fault to a refusal that mentions neither. */
function explained({ message, call, cause }: PortError): string {
  if (call === undefined) return message
  if (isCrossSlot(message)) return withDetail(message, unsafeName(call))
  return UNNAMED_COMMAND.test(message) ? withDetail(message, failedCommand(call, cause)) : message
}

function withDetail(message: string, detail: string | undefined): string {
  return detail === undefined ? message : `${message} (${detail})`
}

function unsafeName({ keys }: ScriptCall): string | undefined {
  for (const key of keys) {
    const why = unsafeInCluster(key)
    if (why !== undefined)
      return `the server enforces hash slots, so the name '${key}' cannot be used: ${why}; remove or pair its braces`
  }
  return undefined
}

function failedCommand({ script }: ScriptCall, cause: unknown): string | undefined {
  const [, lineNumber] = /user_script: ?(\d+)/.exec(isError(cause) ? cause.message : '') ?? []
  const line = script.source.split('\n')[Number(lineNumber) - 1] ?? ''
  const commands = [...line.matchAll(/\b(?:call|try)\('(\w+)'/g)].map(([, name = '']) => name.toUpperCase())
  return commands.length === 0 ? undefined : `the script ${script.name} needs ${commands.join(' and ')}`
}
