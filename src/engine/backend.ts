import type { Engine } from './engine.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'

/** An engine that is ready for use, and what has to be closed after it. */
export interface Backing {
  readonly engine: Engine
  /** Whether the client is the user's. */
  readonly lent: boolean
  close(): Promise<void>
}

/** Carries an engine through the public constructor. */
export class PreparedBacking {
  readonly make: (settings: ResolvedHoldfastOptions) => Backing

  constructor(make: (settings: ResolvedHoldfastOptions) => Backing) {
    this.make = make
  }
}
