import { EngineError, type Delivery } from '../../../engine/engine.ts'
import type { WrongTypeReply, HoldId, RenewReply, RenewResult } from '../../../engine/operations.ts'
import type { RawReply } from '../clients/adapter.ts'
import type { ScriptDefinition } from '../script.ts'
import type { Topology } from '../topology.ts'

/** The interface through which handlers send scripts and commands to the server. */
export interface ScriptRunner {
  /** Whether the client is a cluster client, so that keys may migrate between nodes. */
  readonly cluster: boolean
  /** The command with which scripts publish: PUBLISH or SPUBLISH. */
  readonly publish: string
  /** Determines which locks are on the same server, so that one script call can operate on all of them. */
  readonly topology: Topology
  /**
   * Returns the client's wall clock in whole epoch milliseconds, for times that are compared between
   * processes.
   */
  now(): number
  /**
   * Reads a server setting, or resolves to undefined if CONFIG GET is refused. Rejects only with
   * `EngineError`.
   */
  readConfig(name: string): Promise<string | undefined>
  /** Sends a plain command to the server that has `key`. Rejects only with `EngineError`. */
  command(args: readonly string[], key: string, delivery: Delivery): Promise<RawReply | WrongTypeReply>
  /** Runs a script. A WRONGTYPE error becomes a {@link WrongTypeReply}. Rejects only with `EngineError`. */
  send<A, R>(definition: ScriptDefinition<A, R>, args: A, delivery: Delivery): Promise<R | WrongTypeReply>
  /**
   * Returns a sender that runs scripts on the server that stores the key `name`. Use it for a script whose
   * first key is not `name` itself, because a proxy could route such a script to another server.
   */
  routedTo(name: string): Pick<ScriptRunner, 'send'>
}

/**
 * The `waitedMs` value for an acquire that must ignore reservations. A long-waiting caller can reserve a
 * lock, which blocks all callers that have waited less. No caller can have waited longer than this value.
 */
export const IGNORE_RESERVATIONS: number = Number.MAX_SAFE_INTEGER

const RENEW_RESULTS: Readonly<Record<number, RenewResult>> = { 1: 'renewed', 0: 'gone' }

/**
 * Decodes the reply of a renewal script. For each hold, 1 means `renewed`, 0 means `gone` (the lock is free),
 * and any other value means `taken` (another owner holds it).
 */
export function toRenewReply(reply: { readonly results: readonly number[] } | WrongTypeReply): RenewReply {
  // The renewal scripts handle each key's type themselves, so a WRONGTYPE error is unexpected.
  if (!('results' in reply))
    throw new EngineError('The server unexpectedly returned WRONGTYPE for a renewal', {
      kind: 'refused',
      outcome: 'not-applied',
    })
  return { results: reply.results.map((result) => RENEW_RESULTS[result] ?? 'taken') }
}

/**
 * Returns the name of a held lock or semaphore. It is a named function so that renewals can pass it to `map`
 * without allocating a closure.
 */
export function nameOf(hold: HoldId): string {
  return hold.name
}

/**
 * Returns the owner of a held lock or semaphore. It is a named function so that renewals can pass it to `map`
 * without allocating a closure.
 */
export function ownerOf(hold: HoldId): string {
  return hold.owner
}
