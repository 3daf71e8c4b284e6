import { EngineError } from '../../engine/engine.js'
import type { ForeignReply } from '../../engine/operations.js'
import { isError } from '../../util/errors.js'
import { withTimeout } from '../../util/timeouts.js'
import { PortError, type ScriptCall } from './clients/adapter.js'
import { clusterNameProblem } from './names.js'

const WRONG_TYPE_REPLY: ForeignReply = { outcome: 'foreign' }

/** The server's error code, and the wording of proxies. */
const CROSS_SLOT = /CROSSSLOT|same slot/i
/** Errors for a command in a script that is missing or forbidden. They give a line number, but no command. */
const COMMAND_REFUSED_IN_SCRIPT = /Unknown (Redis )?command called from|can't run this command/i

/** Whether the server refused a command because its keys are in different hash slots. */
export function isCrossSlot(error: unknown): boolean {
  return CROSS_SLOT.test(String(error))
}

/** Turns a port's error into the reply or the error that the runtime knows. @throws EngineError */
export function translateError(error: unknown): ForeignReply {
  if (!(error instanceof PortError))
    throw new EngineError('The client failed', { kind: 'refused', outcome: 'unknown', cause: error })
  switch (error.kind) {
    case 'wrong-type':
      return WRONG_TYPE_REPLY
    case 'connection':
    case 'unavailable':
      throw new EngineError(error.message, {
        kind: 'unavailable',
        outcome: error.outcome,
        cause: error.cause ?? error,
      })
    default:
      throw new EngineError(messageWithDetail(error), {
        kind: error.kind,
        outcome: error.outcome,
        cause: error.cause ?? error,
      })
  }
}

/** A question that all wait for must not wait for ever: a link may be half open. Rejects with {@link PortError} only. */
export async function withReplyTimeout<T>(timeoutMs: number, reply: Promise<T>): Promise<T> {
  try {
    return await withTimeout(timeoutMs, reply, false)
  } catch (error) {
    if (error instanceof PortError) throw error
    throw new PortError('No answer in time', { kind: 'connection', outcome: 'not-applied', cause: error })
  }
}

/** Adds the name or the command at fault to a refusal that mentions neither. */
function messageWithDetail({ message, call, cause }: PortError): string {
  if (call === undefined) return message
  if (isCrossSlot(message)) return withDetail(message, describeUnsafeName(call))
  return COMMAND_REFUSED_IN_SCRIPT.test(message)
    ? withDetail(message, describeFailedCommand(call, cause))
    : message
}

function withDetail(message: string, detail: string | undefined): string {
  return detail === undefined ? message : `${message} (${detail})`
}

function describeUnsafeName({ keys }: ScriptCall): string | undefined {
  for (const key of keys) {
    const problem = clusterNameProblem(key)
    if (problem !== undefined)
      return `the server enforces hash slots, so the name '${key}' cannot be used: ${problem}; remove or pair its braces`
  }
  return undefined
}

function describeFailedCommand({ script }: ScriptCall, cause: unknown): string | undefined {
  const [, lineNumber] = /user_script: ?(\d+)/.exec(isError(cause) ? cause.message : '') ?? []
  const line = script.source.split('\n')[Number(lineNumber) - 1] ?? ''
  const commands = [...line.matchAll(/\b(?:call|try)\('(\w+)'/g)].map(([, name = '']) => name.toUpperCase())
  return commands.length === 0 ? undefined : `the script ${script.name} needs ${commands.join(' and ')}`
}
