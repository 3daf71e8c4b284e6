/**
 * The public API with `identity: false` as the default, for released tests that compare every key on the server. The
 * presence record is an extra key that those tests do not expect and that older programs ignore.
 */
import { Holdfast as Today, type HoldfastOptions } from '../../../src/index.js'

export * from '../../../src/index.js'

export class Holdfast extends Today {
  constructor(client: object, options?: HoldfastOptions) {
    super(client, { identity: false, ...options })
  }
}
