import type { Engine } from './engine.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'

/** An engine that is ready for use, and what has to be closed after it. */
export interface Backend {
  readonly engine: Engine
  /** Whether the client is the user's. */
  readonly userSupplied: boolean
  close(): Promise<void>
}

/** Carries an engine through the public constructor. */
export class PreparedBackend {
  readonly create: (settings: ResolvedHoldfastOptions) => Backend

  constructor(make: (settings: ResolvedHoldfastOptions) => Backend) {
    this.create = make
  }
}

/** A backend whose store is connected. */
export interface ConnectedBackend {
  readonly backend: PreparedBackend
  /** Disconnects if the backend ends up unused. */
  abandon(): Promise<void>
}
