import { EngineError, type Delivery } from '../../../engine/engine.js'
import type { ForeignReply, HeldName, RenewReply, RenewResult } from '../../../engine/operations.js'
import type { RawReply } from '../clients/adapter.js'
import type { NativeCommands } from '../native-commands.js'
import type { ScriptDefinition } from '../script.js'
import type { Topology } from '../topology.js'

/** What the operations of a family are sent by. */
export interface ScriptRunner {
  /** Whether keys may move from one server to another. */
  readonly cluster: boolean
  /** The command by which scripts publish. */
  readonly publish: string
  /** Commands of the server's own that do what a script does. */
  readonly nativeCommands: NativeCommands
  /** Which names may share a script. */
  readonly topology: Topology
  /** The client's wall clock in whole epoch milliseconds, for times that are compared between processes. */
  now(): number
  /** A setting of the server; undefined: it refuses to tell. Rejects with `EngineError` only. */
  readConfig(name: string): Promise<string | undefined>
  /** Sends a command of the server's own; the key says to which server. Rejects with `EngineError` only. */
  command(args: readonly string[], key: string, delivery: Delivery): Promise<RawReply | ForeignReply>
  /** Runs a script. `foreign`: the server said WRONGTYPE. Rejects with `EngineError` only. */
  send<A, R>(definition: ScriptDefinition<A, R>, args: A, delivery: Delivery): Promise<R | ForeignReply>
  /** Returns a `send` for scripts whose first key is a side key of `name`. It runs them on the server that has `name`. */
  routedTo(name: string): Pick<ScriptRunner, 'send'>
}

/** The `waitedMs` of a request that ignores reservations: no waiter has waited longer. */
export const IGNORE_RESERVATIONS: number = Number.MAX_SAFE_INTEGER

const RENEW_RESULTS: Readonly<Record<number, RenewResult>> = { 1: 'renewed', 0: 'gone' }

/** Reads what a renewal script answers: 1 renewed, 0 gone, anything else taken. */
export function toRenewReply(reply: { readonly results: readonly number[] } | ForeignReply): RenewReply {
  // The renewal scripts look at each key by itself, so they never fail for a single key's type.
  if (!('results' in reply))
    throw new EngineError('A renewal was answered with WRONGTYPE', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  return { results: reply.results.map((result) => RENEW_RESULTS[result] ?? 'taken') }
}

/** The name of a hold. */
export function nameOf(hold: HeldName): string {
  return hold.name
}

/** The owner of a hold. */
export function ownerOf(hold: HeldName): string {
  return hold.owner
}
