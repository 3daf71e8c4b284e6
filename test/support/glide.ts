/** Re-exports valkey-glide for tests, with logging disabled and its socket file removed on exit. */
import './require-glide.ts'
import * as glide from '@valkey/valkey-glide'
import { removeGlideSocket } from './glide-socket.ts'

export { Decoder, GlideClient, GlideClusterClient, ProtocolVersion } from '@valkey/valkey-glide'

/** Undefined in the oldest release, where a named import would fail. */
export const { NodeDiscoveryMode } = glide

/** Client options that outlast a pause of two seconds, which the default timeouts do not. */
export const GLIDE_TIMEOUTS = {
  requestTimeout: 3_000,
  advancedConfiguration: { connectionTimeout: 3_000 },
  // After an outage of three seconds, the default delay between reconnects is longer than `requestTimeout`.
  connectionBackoff: { factor: 100, exponentBase: 2, numberOfRetries: 2 },
} as const

glide.Logger.init('off')

process.on('exit', () => {
  removeGlideSocket(process.pid)
})
// The test runner stops its workers with SIGTERM, which by default skips `exit` handlers.
process.once('SIGTERM', () => {
  process.exit()
})
