import type { Engine } from './engine.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'

/** An engine that is ready for use, together with the client or pool that it runs on. */
export interface Backend {
  readonly engine: Engine
  /** Whether the user supplied the client, in which case Holdfast does not close it. */
  readonly userSupplied: boolean
  close(): Promise<void>
}

/** Wraps a backend factory so that it can be passed to the public `Holdfast` constructor in place of a client. */
export class PreparedBackend {
  readonly create: (settings: ResolvedHoldfastOptions) => Backend

  constructor(create: (settings: ResolvedHoldfastOptions) => Backend) {
    this.create = create
  }
}

/** A backend whose store is connected. */
export interface ConnectedBackend {
  readonly backend: PreparedBackend
  /** Disconnects if the backend ends up unused. */
  abandon(): Promise<void>
}
