import { newDelivery } from '../../engine/engine.js'
import type { ServerIdentifyReply } from '../../engine/operations.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Target } from '../targets/target.js'

/** How long the result of asking for a server's identity is cached, whether or not the server answered. */
const ASK_AGAIN_MS = 60_000

/** A lock, and the `Holdfast` whose servers store it. */
export interface Located {
  readonly runtime: CallRuntime
  readonly target: Target
}

interface Asked {
  readonly atMs: number
  readonly identity: Promise<ServerIdentifyReply | undefined>
}

const asked = new WeakMap<CallRuntime, Asked>()

/** Whether two members are one server, as far as they say. Never rejects. */
export async function isOneServer(one: Located, other: Located): Promise<boolean> {
  const [mine, theirs] = await Promise.all([identify(one), identify(other)])
  if (mine !== undefined && theirs !== undefined) return mine.runId === theirs.runId
  // Fall back to the addresses, for example if the user may not ask for a server's identity.
  const [here, there] = [one, other].map(({ runtime }) => runtime.commands.engine.whereabouts?.address ?? '')
  return here !== '' && here === there
}

/** Fetches a server's identity; undefined if that fails. Never rejects. */
export function identify({ runtime, target }: Located): Promise<ServerIdentifyReply | undefined> {
  const { clock, commands } = runtime
  const before = asked.get(runtime)
  if (before !== undefined && clock.now() - before.atMs < ASK_AGAIN_MS) return before.identity
  const deadlineMs = clock.now() + commands.timeoutMs
  const operation = { op: 'server.identify', name: target.name } as const
  const identity = commands
    .send(operation, newDelivery(), { deadlineMs, keepAlive: false })
    .catch(() => undefined)
  asked.set(runtime, { atMs: clock.now(), identity })
  return identity
}
