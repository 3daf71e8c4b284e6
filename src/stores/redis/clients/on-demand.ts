// The build replaces this file with one that requires a chunk: see tools/build/store-chunks.mjs.
import * as otherClients from './other-clients.ts'

/**
 * Returns the adapters of node-redis and valkey-glide.
 * @throws TypeError if their file cannot be loaded
 */
export const loadOtherClients = (): typeof otherClients => otherClients
