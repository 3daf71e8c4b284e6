import type { ReleaseOutcome } from '../../diagnostics.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Compensations } from './compensation.js'
import type { OpenPermits } from './open-permits.js'
import type { Hold } from './hold.js'
import type { Scope } from './scope.js'
import type { Watchdog } from './watchdog.js'

/** What holds and leases need of the `Holdfast` that they belong to. */
export interface HoldRuntime extends CallRuntime {
  readonly watchdog: Watchdog
  readonly compensations: Compensations
  readonly openPermits: OpenPermits
  readonly scope: Scope
  /** Who of this process comes after the last lease of an owner; undefined: nobody waits, or others have their turn. */
  nextCaller(hold: Hold): NextCaller | undefined
}

/** A caller of this process that waits for the lock of an owner that ends. */
export interface NextCaller {
  /** Whether it can have the owner as it is: it wants the time that this has. */
  fits(hold: Hold): boolean
  /** Gives it the owner as it is, without a command. */
  give(hold: Hold): void
  /** Lets it put its own owner in the place of this one; if that fails, this one is ended as usual. Never rejects. */
  replace(hold: Hold): Promise<ReleaseOutcome>
}
