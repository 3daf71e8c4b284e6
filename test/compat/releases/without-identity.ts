/**
 * The public API for tests that compare every key of a server. What a process tells of itself stands beside its locks, under a
 * key that no older program knows or minds; so these do without it.
 */
import { Holdfast as Today, type HoldfastOptions } from '../../../src/index.js'

export * from '../../../src/index.js'

export class Holdfast extends Today {
  constructor(client: object, options?: HoldfastOptions) {
    super(client, { identity: false, ...options })
  }
}
